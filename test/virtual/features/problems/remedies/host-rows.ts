/** The kinds of problem with a node's machine. They run in virtual time, and simulate what the machine reports. */
import fs, { cpSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { inlineDriver, type RuntimeDriver } from '../../../../../lib/index.js'
import { freshDir } from '../../../../support/cluster.js'
import type { Row, Scene } from './play.js'

/** Replaces a function of a built-in module until the test ends, also for the modules that have imported it by name. */
export function replaceBuiltIn<Module, Key extends keyof Module>(
  { t }: Scene,
  module: Module,
  key: Key,
  wrap: (real: Module[Key]) => unknown,
): void {
  const real = module[key]
  const set = (value: unknown): void => {
    module[key] = value as Module[Key]
    syncBuiltinESMExports()
  }
  set(wrap(real))
  t.teardown(() => set(real))
}

const hosts = new WeakMap<Scene, { statusChanged(): void }>()

export const hostRows: readonly Row[] = [
  {
    topic: 'clone',
    name: "a copy of a worker's directory",
    remedy: /on the copy, run skein down/,
    async cause(scene) {
      const [dir, copy] = [freshDir(scene.t), freshDir(scene.t)]
      const first = await scene.addWorker('w1', { dir })
      await first.stop()
      cpSync(dir, copy, { recursive: true })
      await scene.start({ dir, listen: first.address })
      await scene.pass(10_000)
      await scene.start({ dir: copy, listen: '127.0.0.1:39001' }).then(({ ended }) => ended, String)
      scene.env.SKEIN_DIR = copy
    },
    cures: ['down'],
    async resume(scene) {
      const dir = scene.env.SKEIN_DIR as string
      fs.rmSync(dir, { recursive: true })
      await scene.addWorker('w2', { dir })
    },
  },
  {
    topic: 'host',
    name: 'a peer whose files were replaced',
    remedy: /once skein doctor \S+ allows it/,
    async cause(scene) {
      await scene.peer.stop()
      scene.values.DIR = freshDir(scene.t)
      await scene.startManager({ name: 'm1', dir: scene.values.DIR })
      scene.values.FILES = 'replaced'
      replaceBuiltIn(scene, fs, 'statSync', (real) => (path: fs.PathLike, options?: fs.StatSyncOptions) => {
        const isReplaced = scene.values.FILES === 'replaced' && /base\/installation\./.test(String(path))
        return isReplaced ? { ino: 0 } : real(path, options)
      })
    },
    async fix(scene) {
      await scene.peer.stop()
      scene.values.FILES = 'loaded'
      await scene.startManager({ dir: scene.values.DIR })
    },
  },
  {
    topic: 'lag',
    name: 'a node whose CPUs are busy',
    remedy: /find what uses the CPU with skein top/,
    async cause(scene) {
      const { clock } = scene.world
      replaceBuiltIn(scene, os, 'cpus', () => () => [{ times: { user: clock.now(), nice: 0, sys: 0, irq: 0, idle: 0 } }])
      // Each repeating timer of the worker fires late.
      const every = (periodMs: number, callback: () => void) => {
        const arm = (): (() => void) =>
          clock.after(periodMs + (scene.isBroken ? 400 : 0), () => {
            cancel = arm()
            callback()
          })
        let cancel = arm()
        return () => cancel()
      }
      await scene.addWorker('w1', {}, { every })
    },
  },
  {
    topic: 'node',
    name: 'a driver in trouble',
    remedy: /skein doctor --host \S+ checks it again/,
    async cause(scene) {
      const driver: RuntimeDriver = {
        ...inlineDriver({ functions: {} }),
        attach: (host) => void hosts.set(scene, host),
        status: () => (scene.isBroken ? { trouble: 'its runtime does not respond' } : {}),
      }
      await scene.addWorker('w1', { drivers: [driver] })
    },
    fix: async (scene) => hosts.get(scene)?.statusChanged(),
  },
]
