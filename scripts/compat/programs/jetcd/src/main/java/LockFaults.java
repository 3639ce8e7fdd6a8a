import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.MethodDescriptor;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Supplier;

/**
 * Checks jetcd's lock client while the leader is paused and followers are partitioned: LockFaults host:port,…
 *
 * Every call has a short deadline, and a failed Lock is repeated with the same lease on the next member. Each acquisition has its own
 * lease, and so its own key: Unlock names only the key, so a delayed one would otherwise release a later acquisition.
 */
public final class LockFaults {
  /** Each round has one leader pause and one follower partition. */
  private static final int rounds = 20;
  private static final int clientCount = 6;
  private static final int lockCount = 12;
  private static final int contendersPerLock = 2;
  private static final int attemptsMax = 5;
  private static final long deadlineMs = 1_000;
  /** Longer than an election takes. */
  private static final long faultMs = 3_000;
  private static final long recoveryMs = 1_500;
  /** An acquisition that was retried during a fault is held until the faulty member is back and has sent its pending commands. */
  private static final long longHoldMs = 4_000;
  private static final long shortHoldMs = 20;
  private static final long idleMsMax = 1_500;
  /** Longer than any acquisition, so that no lease needs renewing and none expires. */
  private static final long ttlSeconds = 600;

  private static final Queue<String> overlaps = new ConcurrentLinkedQueue<>();
  private static final Queue<String> lostKeys = new ConcurrentLinkedQueue<>();
  private static final Queue<String> staleTokens = new ConcurrentLinkedQueue<>();
  private static final AtomicInteger acquisitions = new AtomicInteger();
  private static final AtomicInteger retriedInPauses = new AtomicInteger();
  private static final AtomicInteger retriedInPartitions = new AtomicInteger();
  /** The counter of the current fault, or null between faults. */
  private static volatile AtomicInteger retriedInFault;
  private static volatile boolean isRunning = true;

  /** What a lock protects. */
  private static final class Resource {
    final ByteSequence name;
    final AtomicInteger holders = new AtomicInteger();
    final AtomicLong lastToken = new AtomicLong();

    Resource(String name) {
      this.name = Compat.bytes(name);
    }
  }

  /** jetcd's futures do not cancel their calls, so the deadline is set in gRPC. */
  private static final class Deadline implements ClientInterceptor {
    @Override
    public <Q, R> ClientCall<Q, R> interceptCall(MethodDescriptor<Q, R> method, CallOptions options, Channel next) {
      return next.newCall(method, options.withDeadlineAfter(deadlineMs, TimeUnit.MILLISECONDS));
    }
  }

  public static void main(String[] args) {
    try {
      run(Arrays.stream(args[0].split(",")).map(endpoint -> "http://" + endpoint).toArray(String[]::new));
      System.exit(0);
    } catch (Exception error) {
      error.printStackTrace();
      System.exit(1);
    }
  }

  private static void run(String[] endpoints) throws Exception {
    List<Client> clients = new ArrayList<>();
    for (int i = 0; i < clientCount; i++)
      clients.add(Client.builder().endpoints(endpoints).loadBalancerPolicy("round_robin").interceptor(new Deadline()).build());
    var threads = Executors.newCachedThreadPool();
    List<Future<Void>> contenders = new ArrayList<>();
    for (int i = 0; i < lockCount; i++) {
      Resource resource = new Resource("lock-" + i);
      for (int j = 0; j < contendersPerLock; j++) {
        Client client = clients.get(contenders.size() % clientCount);
        Callable<Void> contender = () -> {
          while (isRunning) contend(client, resource);
          return null;
        };
        contenders.add(threads.submit(contender));
      }
    }
    for (int round = 0; round < rounds; round++) {
      injectFault("pause the leader", retriedInPauses);
      injectFault("partition a follower", retriedInPartitions);
    }
    isRunning = false;
    for (Future<Void> contender : contenders) contender.get();
    report();
  }

  private static void injectFault(String action, AtomicInteger retried) throws Exception {
    Thread.sleep(recoveryMs);
    Compat.requestAction(action);
    retriedInFault = retried;
    Thread.sleep(faultMs);
    retriedInFault = null;
    Compat.requestAction("end the fault");
  }

  /** Tries to acquire the lock with a new lease. Revoking the lease removes any key that a failed call has left. */
  private static void contend(Client client, Resource resource) throws Exception {
    long lease = retry(() -> client.getLeaseClient().grant(ttlSeconds)).getID();
    Thread.sleep(ThreadLocalRandom.current().nextLong(idleMsMax));
    AtomicInteger retried = null;
    for (int attempt = 0; attempt < attemptsMax; attempt++) {
      AtomicInteger fault = retriedInFault;
      ByteSequence key;
      try {
        key = client.getLockClient().lock(resource.name, lease).get().getKey();
      } catch (ExecutionException error) {
        if (fault != null) retried = fault;
        continue;
      }
      acquisitions.incrementAndGet();
      if (retried != null) retried.incrementAndGet();
      hold(client, resource, key, retried == null ? shortHoldMs : longHoldMs);
      retry(() -> client.getLockClient().unlock(key));
      break;
    }
    retry(() -> client.getLeaseClient().revoke(lease).exceptionally(error -> {
      if (!String.valueOf(error.getMessage()).contains("lease not found")) throw new IllegalStateException(error);
      return null;
    }));
  }

  private static void hold(Client client, Resource resource, ByteSequence key, long holdMs) throws Exception {
    if (resource.holders.incrementAndGet() > 1) overlaps.add(key + " acquired a held lock");
    long token = readToken(client, key);
    long lastToken = resource.lastToken.getAndAccumulate(token, Math::max);
    if (token != 0 && token <= lastToken) staleTokens.add(key + " has token " + token + " after " + lastToken);
    Thread.sleep(holdMs);
    if (token == 0 || readToken(client, key) != token) lostKeys.add(key + " was deleted while it was held");
    resource.holders.decrementAndGet();
  }

  /** Returns the create revision of the key, or 0 if it does not exist. */
  private static long readToken(Client client, ByteSequence key) throws Exception {
    var found = retry(() -> client.getKVClient().get(key)).getKvs();
    return found.isEmpty() ? 0 : found.get(0).getCreateRevision();
  }

  private static <T> T retry(Supplier<CompletableFuture<T>> call) throws Exception {
    for (int attempt = 1; ; attempt++) {
      try {
        return call.get().get();
      } catch (ExecutionException error) {
        if (attempt == 60) throw error;
        Thread.sleep(100);
      }
    }
  }

  private static void report() {
    checkNone("no two holders", overlaps);
    checkNone("no holder loses its key", lostKeys);
    checkNone("tokens rise", staleTokens);
    checkRetried("leader pauses", retriedInPauses);
    checkRetried("follower partitions", retriedInPartitions);
  }

  private static void checkNone(String name, Queue<String> violations) {
    String count = violations.size() + " violations in " + acquisitions + " acquisitions";
    Compat.check(name, () -> {
      if (!violations.isEmpty()) throw new IllegalStateException(count + "; the first: " + violations.peek());
      return count;
    });
  }

  /** A run without retries proves nothing. */
  private static void checkRetried(String faults, AtomicInteger retried) {
    Compat.check("retries in " + rounds + " " + faults, () -> {
      if (retried.get() == 0) throw new IllegalStateException("no acquisition was retried");
      return retried + " acquisitions were retried";
    });
  }
}
