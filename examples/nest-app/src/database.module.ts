import { setTimeout as sleep } from 'node:timers/promises'
import { Injectable, Module, type OnModuleDestroy } from '@nestjs/common'

/** Stands for your database, which closes in the hook that Prisma and Mongoose use. */
@Injectable()
export class Database implements OnModuleDestroy {
  private isClosed = false

  async bill(invoice: number) {
    console.log(`billing ${invoice}`)
    await this.slowQuery()
    return `billed ${invoice}`
  }

  async remind() {
    console.log('reminding')
    await this.slowQuery()
    console.log('sent the reminders')
  }

  onModuleDestroy() {
    this.isClosed = true
  }

  private async slowQuery() {
    await sleep(3000)
    if (this.isClosed) throw new Error('the database is closed')
  }
}

@Module({ providers: [Database], exports: [Database] })
export class DatabaseModule {}
