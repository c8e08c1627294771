import { Controller, Inject, Module, Param, ParseIntPipe, Post } from '@nestjs/common'
import type { Peer } from 'skein'
import { createQueue } from 'skein/queue'
import { InvoiceWorkerModule } from './invoice-worker.module.js'
import { PEER, SkeinModule } from './skein.module.js'

@Controller('invoices')
class InvoicesController {
  constructor(@Inject(PEER) private readonly peer: Peer) {}

  @Post(':invoice')
  async bill(@Param('invoice', ParseIntPipe) invoice: number) {
    const job = await createQueue<number, string>(this.peer, 'invoices').add(invoice)
    // Without a deadline, this request would hold up a stop if no other instance takes the job.
    return await job.result({ deadlineMs: 15_000 })
  }
}

@Module({ imports: [SkeinModule, InvoiceWorkerModule], controllers: [InvoicesController] })
export class AppModule {}
