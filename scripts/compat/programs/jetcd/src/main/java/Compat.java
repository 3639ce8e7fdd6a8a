import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.election.CampaignResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import io.grpc.stub.StreamObserver;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Test program for the unmodified jetcd, against any endpoints: Compat host:port,… */
public final class Compat {
  private static final BufferedReader answers = new BufferedReader(new InputStreamReader(System.in));
  private static Client client;
  private static KV keys;

  interface Run {
    String run() throws Exception;
  }

  public static void main(String[] args) throws Exception {
    String[] endpoints = Arrays.stream(args[0].split(",")).map(each -> "http://" + each).toArray(String[]::new);
    client = Client.builder().endpoints(endpoints).build();
    keys = client.getKVClient();
    check("keys and txn", Compat::keysAndTxn);
    check("leases", Compat::leases);
    check("watch", Compat::watch);
    check("lock", Compat::lock);
    check("election", Compat::election);
    leaderDies();
    client.close();
    System.exit(0);
  }

  static void check(String name, Run run) {
    try {
      emit("passed", name, run.run());
    } catch (Throwable error) {
      emit("failed", name, error.toString());
    }
  }

  static void requestAction(String what) throws Exception {
    emit("ask", what);
    answers.readLine();
  }

  private static void emit(String... fields) {
    for (int i = 0; i < fields.length; i++) fields[i] = fields[i].replaceAll("\\s+", " ");
    System.out.println(String.join("\t", fields));
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text.getBytes());
  }

  static <T> T soon(CompletableFuture<T> future) throws Exception {
    return future.get(30, TimeUnit.SECONDS);
  }

  private static String keysAndTxn() throws Exception {
    for (String name : List.of("a", "b", "c")) soon(keys.put(bytes("keys/" + name), bytes(name)));
    var listed = soon(keys.get(bytes("keys/"), GetOption.builder().isPrefix(true).withLimit(2).build()));
    var txn = soon(keys.txn()
        .If(new Cmp(bytes("keys/a"), Cmp.Op.EQUAL, CmpTarget.value(bytes("a"))))
        .Then(Op.put(bytes("keys/d"), bytes("d"), PutOption.DEFAULT))
        .Else(Op.delete(bytes("keys/a"), DeleteOption.DEFAULT))
        .commit());
    var deleted = soon(keys.delete(bytes("keys/"), DeleteOption.builder().isPrefix(true).build()));
    return listed.getKvs().size() + " of " + listed.getCount() + ", more " + listed.isMore() + ", txn " + txn.isSucceeded()
        + ", deleted " + deleted.getDeleted();
  }

  private static long grant(String key, long ttl) throws Exception {
    long lease = soon(client.getLeaseClient().grant(ttl)).getID();
    soon(keys.put(bytes(key), bytes("x"), PutOption.builder().withLeaseId(lease).build()));
    return lease;
  }

  private static AutoCloseable keep(long lease) {
    return client.getLeaseClient().keepAlive(lease, new StreamObserver<>() {
      @Override
      public void onNext(LeaseKeepAliveResponse answer) {}

      @Override
      public void onError(Throwable error) {
        System.err.println("keep-alive: " + error);
      }

      @Override
      public void onCompleted() {}
    });
  }

  private static long count(String prefix) throws Exception {
    return soon(keys.get(bytes(prefix), GetOption.builder().isPrefix(true).withCountOnly(true).build())).getCount();
  }

  private static String leases() throws Exception {
    long kept = grant("leased/kept", 5);
    grant("leased/left", 5);
    String seen;
    try (AutoCloseable renewals = keep(kept)) {
      var asked = soon(client.getLeaseClient().timeToLive(kept, LeaseOption.builder().withAttachedKeys().build()));
      Thread.sleep(9000);
      seen = asked.getKeys().size() + " key, two TTLs later " + count("leased/");
    }
    soon(client.getLeaseClient().revoke(kept));
    return seen + ", revoked " + count("leased/");
  }

  private static String watch() throws Exception {
    BlockingQueue<String> events = new LinkedBlockingQueue<>();
    long revision = soon(keys.put(bytes("watched"), bytes("0"))).getHeader().getRevision();
    var option = WatchOption.builder().withRevision(revision).withPrevKV(true).build();
    try (Watch.Watcher watcher = client.getWatchClient().watch(bytes("watched"), option, Watch.listener(answer -> {
      for (WatchEvent event : answer.getEvents())
        events.add(event.getEventType() + " " + event.getKeyValue().getValue() + " over " + event.getPrevKV().getValue());
    }, error -> events.add(error.toString())))) {
      soon(keys.put(bytes("watched"), bytes("1")));
      soon(keys.delete(bytes("watched")));
      List<String> seen = new ArrayList<>();
      while (seen.size() < 3) seen.add(String.valueOf(events.poll(20, TimeUnit.SECONDS)));
      return String.join(", ", seen);
    }
  }

  private static String lock() throws Exception {
    long one = soon(client.getLeaseClient().grant(60)).getID();
    long other = soon(client.getLeaseClient().grant(60)).getID();
    ByteSequence held = soon(client.getLockClient().lock(bytes("door"), one)).getKey();
    var waiting = client.getLockClient().lock(bytes("door"), other);
    try {
      waiting.get(500, TimeUnit.MILLISECONDS);
      throw new IllegalStateException("the lock has two holders");
    } catch (TimeoutException expected) {
      soon(client.getLockClient().unlock(held));
    }
    soon(client.getLockClient().unlock(soon(waiting).getKey()));
    return "one after the other";
  }

  private static String election() throws Exception {
    long lease = soon(client.getLeaseClient().grant(60)).getID();
    CampaignResponse won = soon(client.getElectionClient().campaign(bytes("chair"), lease, bytes("one")));
    String first = soon(client.getElectionClient().leader(bytes("chair"))).getKv().getValue().toString();
    soon(client.getElectionClient().proclaim(won.getLeader(), bytes("uno")));
    String then = soon(client.getElectionClient().leader(bytes("chair"))).getKv().getValue().toString();
    soon(client.getElectionClient().resign(won.getLeader()));
    return first + ", " + then;
  }

  /** A leased key must survive the leader's death, and a watch must see each acknowledged put. */
  private static void leaderDies() throws Exception {
    long lease = grant("through/leased", 15);
    BlockingQueue<Integer> events = new LinkedBlockingQueue<>();
    var watcher = client.getWatchClient().watch(bytes("through/puts"), Watch.listener(answer -> {
      for (WatchEvent event : answer.getEvents()) events.add(Integer.parseInt(event.getKeyValue().getValue().toString()));
    }));
    List<Integer> acknowledged = new ArrayList<>();
    try (AutoCloseable renewals = keep(lease)) {
      Thread.sleep(1000);
      puts(0, 50, acknowledged);
      requestAction("kill the leader");
      check("leader killed: writes continue", () -> {
        int before = acknowledged.size();
        for (int i = 50; acknowledged.size() < before + 50 && i < 5000; i++) puts(i, i + 1, acknowledged);
        if (acknowledged.size() < before + 50) throw new IllegalStateException("fewer than 50 writes succeeded");
        return "";
      });
      requestAction("start it again");
      check("leader killed: the watch misses nothing", () -> {
        List<Integer> seen = new ArrayList<>();
        while (!seen.containsAll(acknowledged)) {
          Integer event = events.poll(20, TimeUnit.SECONDS);
          if (event == null) {
            acknowledged.removeAll(seen);
            throw new IllegalStateException("never seen: " + acknowledged);
          }
          if (!seen.isEmpty() && seen.get(seen.size() - 1) >= event) throw new IllegalStateException("out of order: " + event);
          seen.add(event);
        }
        return "";
      });
      Thread.sleep(3000);
      check("leader killed: the lease is held", () -> count("through/leased") + " key");
    }
    watcher.close();
  }

  private static void puts(int from, int to, List<Integer> acknowledged) throws InterruptedException {
    for (int i = from; i < to; i++) {
      try {
        keys.put(bytes("through/puts"), bytes(String.valueOf(i))).get(10, TimeUnit.SECONDS);
        acknowledged.add(i);
      } catch (InterruptedException error) {
        throw error;
      } catch (Exception error) {
        System.err.println("put " + i + ": " + error);
        Thread.sleep(100);
      }
    }
  }
}
