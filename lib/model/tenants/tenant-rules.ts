/**
 * Namespace isolation rules for spec fields whose risk depends on their value. A rule returns `true` for a harmless value, and
 * otherwise the group of settings that the cluster's admin must allow for the namespace.
 */

import { defaultImageDriver, runsOnHost } from '../nodes/driver-abilities.js'
import { stackLabel } from '../stacks/stack-label.js'
import type { SettingGroup, TenantPermission } from './tenant.js'

type Texts = Readonly<Record<string, string>>

/** Builds a rule that permits values which match `form`, and requires `group` for any other. */
const only =
  (form: RegExp, group: SettingGroup) =>
  (value: string | readonly string[]): TenantPermission =>
    [value].flat().every((each) => form.test(each)) || group
const onlyKeys =
  (form: RegExp, group: SettingGroup) =>
  (value: object): TenantPermission =>
    only(form, group)(Object.keys(value))

export const tenantRules = {
  driver: (name: string): TenantPermission => name === defaultImageDriver || (runsOnHost(name) ? 'process' : 'drivers'),
  /** Drivers find their containers and volumes by such labels. */
  engineLabels: (labels: Texts): TenantPermission =>
    Object.keys(labels).every((key) => key === stackLabel || !/^(?:skein|com\.docker)\./i.test(key)) || 'all',
  /** An engine grants these anyway, so that adding them only undoes `capDrop`. NET_RAW would allow forged packets. */
  capAdd: only(
    /^(?:CAP_)?(?:AUDIT_WRITE|CHOWN|DAC_OVERRIDE|FOWNER|FSETID|KILL|MKNOD|NET_BIND_SERVICE|SETFCAP|SETGID|SETPCAP|SETUID|SYS_CHROOT)$/i,
    'capabilities',
  ),
  securityOptions: only(/^no-new-privileges(?:[:=](?:true|false))?$/, 'privileged'),
  /** The parameters of a container's own network and IPC namespaces. */
  sysctls: onlyKeys(/^(?:net(?:\.[-\w]+)+|fs\.mqueue\.\w+|kernel\.(?:msg\w+|sem|shm\w+|domainname))$/, 'privileged'),
  /** `rtprio` and `nice` could give the container's threads priority over other containers. */
  ulimits: onlyKeys(/^(?!rtprio$|nice$)/, 'capabilities'),
  hosts: only(/^(?!.*:host-gateway$)/, 'host-network'),
  /** The node forwards the queries, so a loopback address would be the node's own. */
  dnsServers: only(/^(?!127\.|0|:|169\.254\.|fe80:)/i, 'host-network'),
  oomScoreAdj: (score: number): TenantPermission => score >= 0 || 'privileged',
  /** Other drivers write to the node's journal, or make the engine connect from the node. */
  loggingDriver: only(/^(?:local|json-file|none)$/, 'logging'),
  loggingOptions: onlyKeys(/^(?:max-size|max-file|compress|tag|labels|labels-regex|env|env-regex|mode)$/, 'logging'),
  networkMode: only(/^none$/, 'host-network'),
  mountType: only(/^(?:volume|tmpfs|files)$/, 'host-paths'),
  volumeDriver: only(/^local$/, 'foreign-volumes'),
  /** The local driver passes its options to mount(2), which can bind any path or device of the node. */
  volumeOptions: ({ type, o = '', device, ...others }: Texts): TenantPermission => {
    if (type === undefined && device === undefined && o === '') return Object.keys(others).length === 0 || 'foreign-volumes'
    return /^(?:nfs4?|cifs)$/.test(type ?? '') && !/bind|remount|\{\{/.test(o) ? 'foreign-volumes' : 'host-paths'
  },
  tmpfsOptions: only(/^(?!dev$)/, 'devices'),
  portMode: only(/^ingress$/, 'host-ports'),
  networkOptions: onlyKeys(/^com\.docker\.network\.driver\.mtu$/, 'foreign-networks'),
  buildNetwork: only(/^(?:none|default)$/, 'host-network'),
}
