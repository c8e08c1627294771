/** Checks the names of the options that the public functions of `skein/servers` receive. */

import { warnOfUnknownOptions } from '../../../base/values/unknown-options.js'
import { rejectUnknownOptions } from '../../../model/options.js'

const ssh = ['sshConfig', 'mayPrompt', 'signal']
const change = [...ssh, 'confirm', 'onProgress', 'onContext', 'onWarning']
const install = [...change, 'routed', 'node', 'nodeMirror', 'nodeSha256']
const restore = ['url', 's3', 'passphrase', 'run', 'rehearse', 'skipCompletedJobs', 'onProgress']

const optionsOf = {
  addServers: ['targets', 'context', 'advertise', 'firewall', 'restore', 'settings', ...install],
  installServer: ['found', 'join', 'name', 'advertise', 'settings', ...install],
  listServers: ['context', ...ssh],
  removeServers: ['targets', 'context', 'purge', 'force', ...change],
  upgradeServers: ['context', 'backup', 'passphrase', 'firewall', ...install],
  connectThroughSsh: ['connect', 'targets', ...ssh],
} as const

/** Programs share one object between these calls, and pass a whole context to `connectThroughSsh`. */
const ignored = [...Object.values(optionsOf).flat(), 'nodes']

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for an unknown option of `restore`, or a misspelt `confirm` with `purge` */
export function checkOptionNames(call: keyof typeof optionsOf, input: object): void {
  const o: Readonly<Record<string, unknown>> = { ...input }
  const harm = o.purge ? { confirm: "the servers' data is deleted without a question" } : {}
  warnOfUnknownOptions(call, o, optionsOf[call], { ignored, harm })
  warnOfUnknownOptions(`${call}: settings`, o.settings as Readonly<Record<string, unknown>>, ['flags', 'env'])
  if (call === 'addServers') rejectUnknownOptions('addServers: restore', o.restore, restore, ['signal'])
}
