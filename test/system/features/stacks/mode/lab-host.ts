/** A test host: a `skein up` process and its Docker engine, with simulated crashes and reboots. */
import { readdirSync, rmSync } from 'node:fs'
import { digestOf } from '../../../../../lib/model/data/slot-volume.js'
import type { TestEngine } from '../../../../support/engine.js'
import { type LabPeer, upInLab } from '../../../../support/lab-peer.js'

export class LabHost {
  readonly #engine: TestEngine
  peer: LabPeer

  private constructor(engine: TestEngine, peer: LabPeer) {
    this.#engine = engine
    this.peer = peer
  }

  /** @param program The path of an earlier release's CLI. Every later start runs this build. */
  static async start(engine: TestEngine, program?: string): Promise<LabHost> {
    return new LabHost(engine, await upInLab(engine, 'h1', [], program))
  }

  /** The directories of the containers' secrets and configs. */
  secretDirs(): readonly string[] {
    const prefix = `skein-container-${digestOf(this.peer.id, 16)}`
    return readdirSync('/dev/shm').flatMap((name) => (name.startsWith(prefix) ? `/dev/shm/${name}` : []))
  }

  async restartPeer(meanwhile?: () => unknown, signal: 'SIGTERM' | 'SIGKILL' = 'SIGKILL'): Promise<void> {
    await this.peer.end(signal)
    await meanwhile?.()
    this.peer = await upInLab(this.#engine, 'h1')
  }

  /** Ends the peer, the engine and all containers, and empties the tmpfs. */
  reboot(signal?: 'SIGTERM'): Promise<void> {
    return this.restartPeer(async () => {
      await restartEngine(this.#engine)
      for (const dir of this.secretDirs()) rmSync(dir, { recursive: true })
    }, signal)
  }
}

export async function restartEngine(engine: TestEngine): Promise<void> {
  await engine.kill('SIGTERM')
  await engine.start()
}
