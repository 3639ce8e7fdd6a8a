/** Exports the cluster's active alarms with etcd's metric name and labels. */
import { Gauge, type Registry } from 'prom-client';

export interface ActiveAlarm {
  readonly member: bigint;
  readonly kind: 'noSpace' | 'corrupt';
}

const alarmTypes = { noSpace: 'NOSPACE', corrupt: 'CORRUPT' } as const;

/** The series of `self` always exist. Those of other members exist while their alarm is active. */
export function observeAlarms(registry: Registry, self: bigint, active: () => readonly ActiveAlarm[]): void {
  new Gauge({
    name: 'etcd_debugging_server_alarms',
    help: '1 while a NOSPACE or CORRUPT alarm of the member server_id is active.',
    labelNames: ['server_id', 'alarm_type'],
    registers: [registry],
    collect() {
      this.reset();
      for (const type of Object.values(alarmTypes)) this.labels(self.toString(16), type).set(0);
      for (const { member, kind } of active()) this.labels(member.toString(16), alarmTypes[kind]).set(1);
    },
  });
}
