/** The client's `cluster.secrets` and `cluster.configs` APIs. "Payload" is the common term for a secret or a config. */

import { toBytes } from '../../base/bytes.js'
import { copyInput } from '../../base/copy.js'
import { checkPayload, type PayloadKind } from '../../model/data/payload.js'
import { rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import type { PayloadSpec } from '../../protocol/contract/data/payloads.js'
import { byFilter, type ClientCalls, readOnlyKeys } from './calls.js'

export function payloadsOver({ call }: ClientCalls): Pick<Cluster, 'secrets' | 'configs'> {
  return {
    secrets: {
      create: async (spec, o) => await call('secrets.create', newPayload('secret', spec), o),
      get: (ref, o) => call('secrets.get', { ref }, o),
      matches: async (ref, data, o) => await call('secrets.matches', { ref, data: checkPayload('secret', toBytes(data)) }, o),
      list: async (filter = {}, o) => await call('secrets.list', ...byFilter('secrets.list', filter, o)),
      async update(ref, change, o) {
        rejectUnknownOptions('secrets.update', change, ['labels'], [...readOnlyKeys, 'name', 'data', 'note'])
        return await call('secrets.update', { ref, labels: change.labels }, o)
      },
      remove: async (ref, o) => void (await call('secrets.remove', { ref }, o)),
    },
    configs: {
      create: async (spec, o) => await call('configs.create', newPayload('config', spec), o),
      get: (ref, o) => call('configs.get', { ref }, o),
      list: async (filter = {}, o) => await call('configs.list', ...byFilter('configs.list', filter, o)),
      async update(ref, change, o) {
        rejectUnknownOptions('configs.update', change, ['labels'], [...readOnlyKeys, 'name', 'data', 'note'])
        return await call('configs.update', { ref, labels: change.labels }, o)
      },
      remove: async (ref, o) => void (await call('configs.remove', { ref }, o)),
    },
  }
}

/**
 * Validates a secret or config before it is sent.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_OPTION
 */
function newPayload(kind: PayloadKind, spec: PayloadSpec): MethodParams<'secrets.create'> {
  rejectUnknownOptions(`${kind}s.create`, spec, ['name', 'data', 'labels', 'note'], readOnlyKeys)
  const { name, data, labels = {}, note } = spec
  // The public API does not copy arguments that are class instances, so copy the data here.
  return { name, data: copyInput(checkPayload(kind, toBytes(data))), labels, ...(note !== undefined && { note }) }
}
