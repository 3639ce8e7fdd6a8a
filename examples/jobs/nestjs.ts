/** An hourly job with NestJS's scheduler. Every instance has the schedule, and one of them runs the job. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable, Logger, Module, type OnApplicationShutdown } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Cron, ScheduleModule } from '@nestjs/schedule';
import { Client } from 'leasehold/client';

@Injectable()
class Leasehold extends Client implements OnApplicationShutdown {
  constructor() {
    super({ endpoints: (process.env.ENDPOINTS ?? '127.0.0.1:2379').split(',') });
  }

  // The scheduler stops before this hook, but after onModuleDestroy.
  async onApplicationShutdown() {
    await this.close();
  }
}

@Injectable()
class Reports {
  private readonly logger = new Logger(Reports.name);

  constructor(private readonly client: Leasehold) {}

  // NestJS logs a rejection, and keeps the schedule. With waitForCompletion, a shutdown lets a run finish.
  @Cron('0 * * * *', { waitForCompletion: true })
  async report() {
    const result = await this.client.once('report', { every: '1h', maxHold: '30m' }, async ({ occurrence, signal }) => {
      this.logger.log(`making the report for ${occurrence}`);
      await sleep(1_000, undefined, { signal }); // Your work. The signal aborts if the job's lock is lost.
    });
    if (!result.ran) this.logger.log(result.message);
  }
}

@Module({ imports: [ScheduleModule.forRoot()], providers: [Leasehold, Reports] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule);
app.enableShutdownHooks();
