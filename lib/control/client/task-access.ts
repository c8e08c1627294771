/** Requests that the leader passes on to the node of a running task: commands, files and stats. */

import { notifyListener } from '../../base/user-code.js'
import { invalidOption, rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import type { Tasks } from '../../protocol/contract/tasks.js'
import type { ClientCalls } from './calls.js'
import { channelTo, missingResponseError } from './task-channel.js'

export function taskAccess(
  calls: Pick<ClientCalls, 'caller' | 'call'>,
): Pick<Tasks, 'exec' | 'stats' | 'statPath' | 'readArchive' | 'writeArchive'> {
  return {
    async exec(ref, command, o = {}) {
      const name = 'tasks.exec'
      rejectUnknownOptions(
        name,
        o,
        ['onStart', 'onOutput', 'input', 'terminal', 'env', 'workingDir', 'user', 'signal'],
        sharedOptions,
      )
      const { input, terminal, env, workingDir, user, signal } = o
      const settings = { terminal: terminal || undefined, env, workingDir, user }
      const request = { type: 'exec', command, hasInput: input !== undefined, ...settings } as const
      for await (const response of channelTo(calls, { name, ref, request, input, signal })) {
        if (response.type === 'exit') return response.code
        if (response.type === 'output') await o.onOutput?.(response.stream, response.data)
        if (response.type === 'started') notifyListener('tasks.exec: onStart', o.onStart?.bind(o))
      }
      throw missingResponseError(name, signal)
    },
    async stats(ref, o) {
      rejectUnknownOptions('tasks.stats', o, ['signal'], sharedOptions)
      for await (const response of calls.caller.stream('tasks.stats', { ref }, o?.signal))
        if (response.type === 'stats') return response.stats
      throw missingResponseError('tasks.stats', o?.signal)
    },
    async statPath(ref, path, o) {
      const name = 'tasks.statPath'
      rejectUnknownOptions(name, o, ['signal'], sharedOptions)
      for await (const response of channelTo(calls, { name, ref, request: { type: 'stat', path }, signal: o?.signal }))
        if (response.type === 'path') return response.stat
      throw missingResponseError(name, o?.signal)
    },
    async *readArchive(ref, path, o) {
      const name = 'tasks.readArchive'
      rejectUnknownOptions(name, o, ['signal'], sharedOptions)
      for await (const response of channelTo(calls, { name, ref, request: { type: 'read', from: path }, signal: o?.signal }))
        if (response.type === 'output') yield response.data
    },
    async writeArchive(ref, dir, archive, o) {
      const name = 'tasks.writeArchive'
      rejectUnknownOptions(name, o, ['signal'], sharedOptions)
      const input = archive instanceof Uint8Array ? [archive] : archive
      if (typeof input !== 'object' || input === null)
        throw invalidOption('archive', `${name}: archive: expected bytes, or a stream of bytes`, undefined)
      for await (const _ of channelTo(calls, { name, ref, request: { type: 'write', into: dir }, input, signal: o?.signal }));
    },
  }
}
