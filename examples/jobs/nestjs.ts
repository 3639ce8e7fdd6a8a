/** A nightly job in a NestJS service. Every instance has the schedule, and one of them runs the job. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  Injectable,
  Logger,
  Module,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
  type OnModuleDestroy,
} from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Client, type Schedule } from 'leasehold/client';

@Injectable()
class Leasehold extends Client implements OnApplicationShutdown {
  constructor() {
    super({ endpoints: (process.env.ENDPOINTS ?? '127.0.0.1:2379').split(',') });
  }

  // This hook runs after onModuleDestroy.
  async onApplicationShutdown() {
    await this.close();
  }
}

@Injectable()
class Reports implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly logger = new Logger(Reports.name);
  private schedule?: Schedule;

  constructor(private readonly client: Leasehold) {}

  async onApplicationBootstrap() {
    const onError = (error: unknown) => this.logger.error(error);
    const options = { cron: '30 2 * * *', timeZone: 'Europe/Berlin', attempts: 3, maxHold: '30m', onError };
    this.schedule = await this.client.schedule('report', options, async ({ occurrence, signal }) => {
      this.logger.log(`making the report for ${occurrence}`);
      await sleep(1_000, undefined, { signal }); // Your work. The signal aborts if the job's lock is lost.
    });
    this.logger.log(`the next report is due at ${this.schedule.next}`);
  }

  // Lets a run finish.
  async onModuleDestroy() {
    await this.schedule?.close();
  }
}

@Module({ providers: [Leasehold, Reports] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule);
app.enableShutdownHooks();
