/** An hourly job with node-cron. Every instance has the schedule, and one of them runs the job. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'leasehold/client';
import cron from 'node-cron';

const client = new Client({ endpoints: (process.env.ENDPOINTS ?? '127.0.0.1:2379').split(',') });

// node-cron logs a rejection, and keeps the schedule.
cron.schedule('0 * * * *', async () => {
  const result = await client.once('report', { every: '1h', maxHold: '30m' }, async ({ occurrence, signal }) => {
    console.log(`making the report for ${occurrence}`);
    await sleep(1_000, undefined, { signal }); // Your work. The signal aborts if the job's lock is lost.
  });
  if (!result.ran) console.log(result.message);
});

async function stop(): Promise<void> {
  await cron.shutdown(30_000); // Lets a run finish, because closing the client would abort it.
  await client.close();
}
process.once('SIGTERM', stop).once('SIGINT', stop);
