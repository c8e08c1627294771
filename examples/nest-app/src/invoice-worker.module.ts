import { Inject, Module, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common'
import type { CronRegistration, Peer } from 'skein'
import { createQueue, type QueueWorker } from 'skein/queue'
import { Database, DatabaseModule } from './database.module.js'
import { PEER } from './skein.module.js'

@Module({ imports: [DatabaseModule] })
export class InvoiceWorkerModule implements OnApplicationBootstrap, OnModuleDestroy {
  private worker?: QueueWorker
  private reminders?: CronRegistration

  constructor(
    @Inject(PEER) private readonly peer: Peer,
    @Inject(Database) private readonly database: Database,
  ) {}

  onApplicationBootstrap() {
    this.worker = createQueue<number>(this.peer, 'invoices').work(({ data }) => this.database.bill(data))
    this.reminders = this.peer.cron('reminders', '0 9 * * *', () => this.database.remind())
  }

  async onModuleDestroy() {
    await Promise.all([this.worker?.stop(), this.reminders?.stop({ timeoutMs: 20_000 })])
  }
}
