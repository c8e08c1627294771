import { EventEmitter, once } from 'node:events'
import { access, mkdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { Worker } from 'node:worker_threads'

export const logBytesMax = 64 * 1024

export function threadDriver(volumesDir) {
  return {
    name: 'thread',
    abilities: ['mounts'],
    // An error here makes the task `rejected`, with the error's message as the reason.
    async prepare({ id, service, slot, spec }) {
      const [file = '', ...argv] = spec.command
      await access(file)
      const mounts = {}
      for (const { type, source, target } of spec.mounts ?? []) {
        if (type !== 'volume' || source === undefined) throw new Error(`${target}: a thread mounts only named volumes`)
        mounts[target] = join(volumesDir, source)
        await mkdir(mounts[target], { recursive: true })
      }
      const env = { ...spec.env, SKEIN_TASK: id, SKEIN_SERVICE: service, SKEIN_SLOT: slot }
      return threadUnit(resolve(file), { argv, env, workerData: { mounts }, stdout: true, stderr: true })
    },
  }
}

function threadUnit(file, options) {
  const changes = new EventEmitter().setMaxListeners(0)
  const ended = once(changes, 'end').then(([end]) => end)
  let worker
  let forced
  let isOver = false
  let lines = []
  let dropped = 0
  let bytes = 0

  function finish(end) {
    isOver = true
    changes.emit('end', end)
    changes.emit('change')
  }

  async function keep(stream) {
    for await (const text of createInterface({ input: worker[stream] })) {
      lines.push({ stream, at: new Date(), text })
      bytes += Buffer.byteLength(text) + 1
      for (; bytes > logBytesMax; dropped++) bytes -= Buffer.byteLength(lines.shift().text) + 1
      changes.emit('change')
    }
  }

  return {
    async start(signal) {
      signal.throwIfAborted()
      worker = new Worker(file, options)
      let why
      worker.on('error', (error) => (why = String(error)))
      const exited = new Promise((resolve) => worker.on('exit', resolve))
      Promise.all([exited, keep('stdout'), keep('stderr')]).then(([code]) => finish(forced ?? { code, why }))
    },
    wait: () => ended,
    async stop(graceMs) {
      if (worker === undefined) return finish({ code: 143, why: 'stopped before its start' })
      worker.postMessage('stop')
      const timer = setTimeout(() => {
        forced = { code: 137, why: `did not stop within ${graceMs} ms` }
        worker.terminate()
      }, graceMs)
      await ended
      clearTimeout(timer)
    },
    async remove() {
      lines = []
    },
    async *logs({ follow, tail = Infinity, since = 0, streams = ['stdout', 'stderr'], signal }) {
      const isWanted = ({ stream, at }) => streams.includes(stream) && at >= since
      let next = dropped + lines.length
      const past = lines.filter(isWanted)
      yield* past.slice(Math.max(0, past.length - tail))
      while (follow && !signal?.aborted) {
        const fresh = lines.slice(Math.max(0, next - dropped))
        next = dropped + lines.length
        if (fresh.length > 0) yield* fresh.filter(isWanted)
        else if (isOver) return
        else await once(changes, 'change', { signal }).catch(() => {}) // an abort ends the loop
      }
    },
  }
}
