/** The client's `cluster.namespaces` API. A namespace is one team's part of a cluster, with its own quotas and permissions. */

import { rejectUndefinedCondition } from '../../model/option-mistakes.js'
import { allNamespaces, expectedNamespace, namespaceForm } from '../../model/tenants/namespace.js'
import { invalidOption, rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { ControlCaller, MethodParams } from '../../protocol/contract/control.js'
import type { Namespaces } from '../../protocol/contract/namespaces.js'
import { byFilter, type ClientCalls, readOnlyKeys } from './calls.js'
import { removalsOver } from './purge.js'

const settingKeys = ['labels', 'quota', 'defaults', 'allow', 'hosts', 'ports', 'priorityMax', 'weight', 'blockMetadata']

export function namespacesOver(calls: ClientCalls): Namespaces {
  const { call } = calls
  return {
    async create(spec, o) {
      rejectUnknownOptions('namespaces.create', spec, ['name', 'adopt', ...settingKeys], readOnlyKeys)
      const { name, labels = {}, adopt, ...settings } = spec
      const params = { name, labels, settings, ...(adopt !== undefined && { adopt }) }
      const { warning, ...created } = await call('namespaces.create', params, o)
      if (warning !== undefined) calls.warnings.ofResult(warning, 'namespace', o)
      return created
    },
    get: (name, o) => call('namespaces.get', { name }, o),
    list: async (filter = {}, o) => await call('namespaces.list', ...byFilter('namespaces.list', filter, o)),
    async update(name, change, o) {
      rejectUnknownOptions('namespaces.update', change, ['version', ...settingKeys])
      rejectUndefinedCondition('namespaces.update', change, 'version', 'pass the version that you have read')
      const { labels = {}, version, ...settings } = change
      return await call('namespaces.update', { name, labels, settings, ...(version !== undefined && { version }) }, o)
    },
    check: async (change, o) => (await call('namespaces.check', change as MethodParams<'namespaces.check'>, o)).items,
    ...removalsOver(calls),
  }
}

/**
 * Returns a caller whose calls use `namespace` unless they specify another.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function callerIn(namespace: string, caller: ControlCaller): ControlCaller {
  if (typeof namespace !== 'string' || (namespace !== allNamespaces && !namespaceForm.test(namespace)))
    throw invalidOption('namespace', `namespace ${JSON.stringify(namespace)}: expected ${expectedNamespace}`, namespace)
  const { stopping } = caller
  return {
    ...(stopping && { stopping }),
    call: (method, params, head) => caller.call(method, params, { namespace, ...head }),
    stream: (method, params, signal, head) => caller.stream(method, params, signal, { namespace, ...head }),
  }
}
