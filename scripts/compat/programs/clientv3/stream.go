package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func init() {
	optionalChecks = append(optionalChecks, func(client *clientv3.Client) {
		check("streamed lists", func(ctx context.Context) (string, error) {
			t := &transcript{}
			stream, err := client.GetStream(ctx, "", clientv3.WithPrefix())
			if err != nil {
				return "", err
			}
			response, err := clientv3.GetStreamToGetResponse(stream)
			if err != nil {
				return "", err
			}
			t.add("count matches %v, more %v", int64(len(response.Kvs)) == response.Count, response.More)
			return t.String(), nil
		})
	})
}
