package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
)

func init() {
	optionalChecks = append(optionalChecks, func(client *clientv3.Client) {
		check("the Kubernetes interface", func(ctx context.Context) (string, error) { return kubernetesInterface(ctx) })
	})
}

func kubernetesInterface(ctx context.Context) (string, error) {
	client, err := kubernetes.New(config())
	if err != nil {
		return "", err
	}
	defer client.Close()
	created, err := client.Kubernetes.OptimisticPut(ctx, "pods/a", []byte("1"), 0, kubernetes.PutOptions{})
	if err != nil {
		return "", err
	}
	t := &transcript{base: created.Revision}
	duplicate, err := client.Kubernetes.OptimisticPut(ctx, "pods/a", []byte("2"), 0, kubernetes.PutOptions{GetOnFailure: true})
	t.add("created %v, duplicate %v: stored value %s, %v", created.Succeeded, duplicate.Succeeded, duplicate.KV.Value, err)
	for _, name := range []string{"b", "c"} {
		if _, err := client.Kubernetes.OptimisticPut(ctx, "pods/"+name, []byte("1"), 0, kubernetes.PutOptions{}); err != nil {
			return "", err
		}
	}
	page, err := client.Kubernetes.List(ctx, "pods/", kubernetes.ListOptions{Limit: 2})
	t.add("a page of %d, %d in total, %v", len(page.Kvs), page.Count, err)
	rest, err := client.Kubernetes.List(ctx, "pods/", kubernetes.ListOptions{Continue: "pods/b\x00", Revision: page.Revision})
	t.add("%d remaining, %v", len(rest.Kvs), err)
	count, err := client.Kubernetes.Count(ctx, "pods/", kubernetes.CountOptions{})
	t.add("count %d, %v", count, err)
	deleted, err := client.Kubernetes.OptimisticDelete(ctx, "pods/a", created.Revision, kubernetes.DeleteOptions{})
	t.add("deleted %v at +%d, %v", deleted.Succeeded, deleted.Revision-t.base, err)
	missing, err := client.Kubernetes.Get(ctx, "pods/a", kubernetes.GetOptions{})
	t.add("exists %v, %v", missing.KV != nil, err)
	return t.String(), nil
}
