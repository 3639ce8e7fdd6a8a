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
import java.nio.channels.ClosedChannelException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;

/** Test program for the unmodified jetcd, against any endpoints: Compat host:port,… */
public final class Compat {
  private static final BufferedReader stdin = new BufferedReader(new InputStreamReader(System.in));
  private static Client client;
  private static KV keys;

  interface Check {
    String run() throws Exception;
  }

  public static void main(String[] args) throws Exception {
    String[] endpoints = Arrays.stream(args[0].split(",")).map(endpoint -> "http://" + endpoint).toArray(String[]::new);
    client = Client.builder().endpoints(endpoints).build();
    keys = client.getKVClient();
    check("keys and txn", Compat::keysAndTxn);
    check("leases", Compat::leases);
    check("watch", Compat::watch);
    check("lock", Compat::lock);
    check("election", Compat::election);
    leaderFailover();
    client.close();
    System.exit(0);
  }

  static void check(String name, Check body) {
    try {
      emit("passed", name, body.run());
    } catch (Throwable error) {
      emit("failed", name, error.toString());
    }
  }

  static void requestAction(String action) throws Exception {
    emit("ask", action);
    stdin.readLine();
  }

  private static void emit(String... fields) {
    for (int i = 0; i < fields.length; i++) fields[i] = fields[i].replaceAll("\\s+", " ");
    System.out.println(String.join("\t", fields));
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text.getBytes());
  }

  static <T> T await(CompletableFuture<T> future) throws Exception {
    return future.get(30, TimeUnit.SECONDS);
  }

  private static String keysAndTxn() throws Exception {
    for (String name : List.of("a", "b", "c")) await(keys.put(bytes("keys/" + name), bytes(name)));
    var listed = await(keys.get(bytes("keys/"), GetOption.builder().isPrefix(true).withLimit(2).build()));
    var txn = await(keys.txn()
        .If(new Cmp(bytes("keys/a"), Cmp.Op.EQUAL, CmpTarget.value(bytes("a"))))
        .Then(Op.put(bytes("keys/d"), bytes("d"), PutOption.DEFAULT))
        .Else(Op.delete(bytes("keys/a"), DeleteOption.DEFAULT))
        .commit());
    var deleted = await(keys.delete(bytes("keys/"), DeleteOption.builder().isPrefix(true).build()));
    return listed.getKvs().size() + " of " + listed.getCount() + ", more " + listed.isMore() + ", txn " + txn.isSucceeded()
        + ", deleted " + deleted.getDeleted();
  }

  private static long grant(String key, long ttl) throws Exception {
    long lease = await(client.getLeaseClient().grant(ttl)).getID();
    await(keys.put(bytes(key), bytes("x"), PutOption.builder().withLeaseId(lease).build()));
    return lease;
  }

  private static AutoCloseable keepAlive(long lease) {
    return client.getLeaseClient().keepAlive(lease, new StreamObserver<>() {
      @Override
      public void onNext(LeaseKeepAliveResponse response) {}

      @Override
      public void onError(Throwable error) {
        System.err.println("keep-alive: " + error);
      }

      @Override
      public void onCompleted() {}
    });
  }

  private static long count(String prefix) throws Exception {
    return await(keys.get(bytes(prefix), GetOption.builder().isPrefix(true).withCountOnly(true).build())).getCount();
  }

  private static String leases() throws Exception {
    long renewed = grant("leased/renewed", 5);
    grant("leased/idle", 5);
    String observed;
    try (AutoCloseable renewals = keepAlive(renewed)) {
      var info = await(client.getLeaseClient().timeToLive(renewed, LeaseOption.builder().withAttachedKeys().build()));
      Thread.sleep(9000);
      observed = info.getKeys().size() + " key, two TTLs later " + count("leased/");
    }
    await(client.getLeaseClient().revoke(renewed));
    return observed + ", revoked " + count("leased/");
  }

  private static String watch() throws Exception {
    BlockingQueue<String> events = new LinkedBlockingQueue<>();
    long revision = await(keys.put(bytes("watched"), bytes("0"))).getHeader().getRevision();
    var option = WatchOption.builder().withRevision(revision).withPrevKV(true).build();
    try (Watch.Watcher watcher = client.getWatchClient().watch(bytes("watched"), option, Watch.listener(response -> {
      for (WatchEvent event : response.getEvents())
        events.add(event.getEventType() + " " + event.getKeyValue().getValue() + " replaces " + event.getPrevKV().getValue());
    }, error -> events.add(error.toString())))) {
      await(keys.put(bytes("watched"), bytes("1")));
      await(keys.delete(bytes("watched")));
      List<String> seen = new ArrayList<>();
      while (seen.size() < 3) seen.add(String.valueOf(events.poll(20, TimeUnit.SECONDS)));
      return String.join(", ", seen);
    }
  }

  private static String lock() throws Exception {
    long holder = await(client.getLeaseClient().grant(60)).getID();
    long waiter = await(client.getLeaseClient().grant(60)).getID();
    ByteSequence held = await(client.getLockClient().lock(bytes("job"), holder)).getKey();
    var waiting = client.getLockClient().lock(bytes("job"), waiter);
    try {
      waiting.get(500, TimeUnit.MILLISECONDS);
      throw new IllegalStateException("the lock has two holders");
    } catch (TimeoutException expected) {
      await(client.getLockClient().unlock(held));
    }
    await(client.getLockClient().unlock(await(waiting).getKey()));
    return "acquired in order";
  }

  private static String election() throws Exception {
    long lease = await(client.getLeaseClient().grant(60)).getID();
    CampaignResponse campaign = await(client.getElectionClient().campaign(bytes("election"), lease, bytes("first")));
    String first = await(client.getElectionClient().leader(bytes("election"))).getKv().getValue().toString();
    await(client.getElectionClient().proclaim(campaign.getLeader(), bytes("second")));
    String second = await(client.getElectionClient().leader(bytes("election"))).getKv().getValue().toString();
    await(client.getElectionClient().resign(campaign.getLeader()));
    return first + ", " + second;
  }

  /** A leased key must survive a leader failure, and a watch must see each acknowledged put. */
  private static void leaderFailover() throws Exception {
    long lease = grant("failover/leased", 15);
    BlockingQueue<Integer> events = new LinkedBlockingQueue<>();
    List<Integer> acknowledged = new ArrayList<>();
    watchSequence(0, events);
    try (AutoCloseable renewals = keepAlive(lease)) {
      Thread.sleep(1000);
      putSequence(0, 50, acknowledged);
      requestAction("kill the leader");
      check("leader killed: writes continue", () -> {
        int before = acknowledged.size();
        for (int i = 50; acknowledged.size() < before + 50 && i < 5000; i++) putSequence(i, i + 1, acknowledged);
        if (acknowledged.size() < before + 50) throw new IllegalStateException("fewer than 50 writes succeeded");
        return "";
      });
      requestAction("restart the killed member");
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
      check("leader killed: the lease is held", () -> count("failover/leased") + " key");
    }
  }

  /**
   * jetcd resumes a watch after a lost connection, unless a write was the first to notice the loss. It then closes the
   * watch, with etcd too, and the application must create another.
   */
  private static void watchSequence(long startRevision, BlockingQueue<Integer> events) {
    AtomicLong nextRevision = new AtomicLong(startRevision);
    var listener = Watch.listener(response -> {
      for (WatchEvent event : response.getEvents()) {
        events.add(Integer.parseInt(event.getKeyValue().getValue().toString()));
        nextRevision.set(event.getKeyValue().getModRevision() + 1);
      }
    }, error -> {
      System.err.println("watch: " + error);
      if (error.getCause() instanceof ClosedChannelException) watchSequence(nextRevision.get(), events);
    });
    client.getWatchClient().watch(bytes("failover/puts"), WatchOption.builder().withRevision(startRevision).build(), listener);
  }

  private static void putSequence(int from, int to, List<Integer> acknowledged) throws InterruptedException {
    for (int i = from; i < to; i++) {
      try {
        keys.put(bytes("failover/puts"), bytes(String.valueOf(i))).get(10, TimeUnit.SECONDS);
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
