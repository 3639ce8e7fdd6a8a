/** A nightly job. Every instance has the schedule, and one of them runs the job. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'leasehold/client';

const client = new Client({ endpoints: (process.env.ENDPOINTS ?? '127.0.0.1:2379').split(',') });

const options = { cron: '30 2 * * *', timeZone: 'Europe/Berlin', attempts: 3, maxHold: '30m' };
const report = await client.schedule('report', options, async ({ occurrence, signal }) => {
  console.log(`making the report for ${occurrence}`);
  await sleep(1_000, undefined, { signal }); // Your work. The signal aborts if the job's lock is lost.
});
console.log(`the next report is due at ${report.next}`);

async function stop(): Promise<void> {
  await report.close(); // Lets a run finish, because closing the client would abort it.
  await client.close();
}
process.once('SIGTERM', stop).once('SIGINT', stop);
