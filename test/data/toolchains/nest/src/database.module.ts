import { Injectable, Module, type OnModuleDestroy } from '@nestjs/common'

/** Closes in the hook that Prisma's and Mongoose's recipes use. */
@Injectable()
export class Database implements OnModuleDestroy {
  readonly log: string[] = []
  onBill = async (): Promise<void> => {}

  async bill(invoice: number) {
    await this.onBill()
    this.log.push(`billed ${invoice}`)
  }

  async remind() {}

  onModuleDestroy() {
    this.log.push('closed')
  }
}

@Module({ providers: [Database], exports: [Database] })
export class DatabaseModule {}
