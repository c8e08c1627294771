import { Global, Inject, Module, type OnApplicationShutdown } from '@nestjs/common'
import { createPeer, type Peer } from 'skein'

export const PEER = Symbol('peer')
const { NODE_ENV = '', SKEIN_JOIN: join, SKEIN_LISTEN: listen, SKEIN_DIR: dir } = process.env
if (!join && !['development', 'test'].includes(NODE_ENV)) throw new Error('Set SKEIN_JOIN, or NODE_ENV=development')
const options = join ? { join, listen, dir, expect: 3 } : { dir }

@Global()
@Module({ providers: [{ provide: PEER, useFactory: () => createPeer(options) }], exports: [PEER] })
export class SkeinModule implements OnApplicationShutdown {
  private isStopping = false

  constructor(@Inject(PEER) private readonly peer: Peer) {
    peer.onStop(() => (this.isStopping = true))
  }

  /** For a test that calls `app.close()`. After a signal, it is the peer that closes the app. */
  async onApplicationShutdown() {
    if (!this.isStopping) await this.peer.stop()
  }
}
