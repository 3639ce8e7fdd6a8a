/** Peer traffic metrics, under etcd's names. */
import { type HistogramSeries, type HistogramVec, type MetricRegistry, powersOfTwo } from './collectors.ts';

/** Traffic with one peer since the process started. */
export interface PeerStats {
  readonly member: bigint;
  readonly outgoing: { readonly up: boolean; readonly sentBytes: number; readonly droppedMessages: number };
  readonly incoming: { readonly receivedBytes: number };
}

const hex = (member: bigint): string => member.toString(16);

export class PeerMetrics {
  readonly #registry: MetricRegistry;
  readonly #roundTrips: HistogramVec;
  readonly #byMember = new Map<bigint, HistogramSeries>();
  /** In milliseconds, by member. */
  readonly lastRoundTrips = new Map<bigint, number>();

  constructor(registry: MetricRegistry) {
    this.#registry = registry;
    const name = 'etcd_network_peer_round_trip_time_seconds';
    this.#roundTrips = registry.histogramVec(name, 'Round-trip time to a peer.', powersOfTwo(1e-4, 16));
  }

  /** Records the round trip of a ping. */
  roundTrip(member: bigint, ms: number): void {
    const series = this.#byMember.get(member) ?? this.#roundTrips.series({ To: hex(member) });
    this.#byMember.set(member, series);
    series.observe(ms / 1000);
    this.lastRoundTrips.set(member, ms);
  }

  /** Drops the round trips of a removed member. The other series are read from the current peers at each scrape. */
  forget(member: bigint): void {
    const series = this.#byMember.get(member);
    if (series !== undefined) this.#roundTrips.remove(series);
    this.#byMember.delete(member);
    this.lastRoundTrips.delete(member);
  }

  /** Registers the function that reads the traffic counters at each scrape. Call once. */
  observe(self: bigint, readStats: () => readonly PeerStats[]): void {
    const counter = (name: string, help: string, label: 'To' | 'From', read: (peer: PeerStats) => number): void => {
      this.#registry.observeCounterVec(name, help, [label], (metric) => {
        for (const peer of readStats()) metric.inc({ [label]: hex(peer.member) }, read(peer));
      });
    };
    counter('etcd_network_peer_sent_bytes_total', 'Bytes sent to a peer.', 'To', (peer) => peer.outgoing.sentBytes);
    const received = 'etcd_network_peer_received_bytes_total';
    counter(received, 'Bytes received from a peer.', 'From', (peer) => peer.incoming.receivedBytes);
    const failures = 'etcd_network_peer_sent_failures_total';
    counter(failures, 'Messages to a peer that were dropped.', 'To', (peer) => peer.outgoing.droppedMessages);
    const Local = hex(self);
    const labels = ['Local', 'Remote'];
    const active = '1 if the connection to a peer is up.';
    this.#registry.observeGaugeVec('etcd_network_active_peers', active, labels, (gauge) => {
      for (const { member, outgoing } of readStats()) gauge.set({ Local, Remote: hex(member) }, Number(outgoing.up));
    });
    this.#registry.observeGaugeVec('etcd_network_known_peers', 'Members of the cluster.', labels, (gauge) => {
      for (const { member } of [{ member: self }, ...readStats()]) gauge.set({ Local, Remote: hex(member) }, 1);
    });
  }
}
