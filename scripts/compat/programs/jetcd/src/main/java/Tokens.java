import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;

/** Holds leases and watches for several token lifetimes, through a leader kill and a password change: Tokens host:port,… */
public final class Tokens {
  private static final ByteSequence password = Compat.bytes(System.getenv("COMPAT_PASSWORD"));
  private static final ByteSequence counter = Compat.bytes("app/counter");
  private static final long lifetimeMs = 1000 * Long.parseLong(System.getenv("COMPAT_TOKEN_TTL"));
  private static final List<Client> holders = new ArrayList<>();
  private static final List<AtomicLong> versions = new ArrayList<>();
  private static Client root;

  public static void main(String[] args) {
    try {
      run(Arrays.asList(args[0].split(",")));
      System.exit(0);
    } catch (Exception error) {
      error.printStackTrace();
      System.exit(1);
    }
  }

  private static void run(List<String> endpoints) throws Exception {
    root = connect("root", endpoints);
    // Each member gets one client that only renews a lease, and one that only watches.
    for (int i = 0; i < endpoints.size(); i++) {
      Collections.rotate(endpoints, 1);
      hold(connect("app", endpoints), "app/lease/" + i);
      watch(connect("app", endpoints));
    }
    // jetcd never logs in again for a keep-alive. When a token does become invalid, some other call has to replace it.
    boolean tokensExpire = System.getenv("COMPAT_TOKEN").equals("JWT");
    writeForTwoLifetimes(tokensExpire);
    Compat.requestAction("kill the leader");
    writeForTwoLifetimes(tokensExpire);
    verify("a leader kill");
    // The auth client does not retry with a new token.
    Compat.await(connect("root", endpoints).getAuthClient().userChangePassword(Compat.bytes("app"), password));
    writeForTwoLifetimes(true);
    verify("a password change");
  }

  private static Client connect(String user, List<String> endpoints) {
    return Client.builder().target("ip:///" + String.join(",", endpoints)).loadBalancerPolicy("pick_first")
        .user(Compat.bytes(user)).password(password).build();
  }

  private static void hold(Client client, String key) throws Exception {
    long lease = Compat.await(client.getLeaseClient().grant(9)).getID();
    Compat.await(client.getKVClient().put(Compat.bytes(key), ByteSequence.EMPTY, PutOption.builder().withLeaseId(lease).build()));
    client.getLeaseClient().keepAlive(lease, Observers.observer(response -> {}));
    holders.add(client);
  }

  /** Counts the versions of the counter. A missing or repeated one sets the count to -1. */
  private static void watch(Client client) {
    var version = new AtomicLong();
    versions.add(version);
    client.getWatchClient().watch(counter, WatchOption.builder().withRevision(1).build(), response -> {
      for (var event : response.getEvents()) {
        long next = event.getKeyValue().getVersion();
        if (!version.compareAndSet(next - 1, next)) version.set(-1);
      }
    }, (Throwable error) -> System.err.println("watch: " + error));
  }

  private static void writeForTwoLifetimes(boolean holdersRead) throws InterruptedException {
    for (long end = System.currentTimeMillis() + 2 * lifetimeMs; System.currentTimeMillis() < end; Thread.sleep(200)) {
      if (holdersRead) holders.forEach(holder -> holder.getKVClient().get(counter));
      try {
        root.getKVClient().put(counter, ByteSequence.EMPTY).get(1, TimeUnit.SECONDS);
      } catch (ExecutionException | TimeoutException duringElection) {
        System.err.println("put: " + duringElection);
      }
    }
  }

  private static void verify(String event) {
    Compat.check("leases survive " + event, () -> {
      var prefix = GetOption.builder().isPrefix(true).build();
      long held = Compat.await(root.getKVClient().get(Compat.bytes("app/lease/"), prefix)).getCount();
      if (held != holders.size()) throw new AssertionError(held + " of " + holders.size() + " are left");
      return "";
    });
    Compat.check("watches survive " + event, () -> {
      Compat.await(root.getKVClient().put(counter, ByteSequence.EMPTY));
      long last = Compat.await(root.getKVClient().get(counter)).getKvs().get(0).getVersion();
      for (int tries = 0; versions.stream().anyMatch(version -> version.get() < last); tries++) {
        if (tries == 100) throw new AssertionError("watches are at versions " + versions + " of " + last);
        Thread.sleep(100);
      }
      return "";
    });
  }
}
