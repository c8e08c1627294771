/** Translates a container's user, capabilities and security options to Kubernetes' security contexts. Pure. */

import type { ContainerSettings } from '../../../model/spec/container.js'
import { unlessEmpty } from './pod-names.js'

/** A kubelet rejects a pod with any other parameter, unless its operator has allowed that parameter. */
export const safeSysctls: ReadonlySet<string> = new Set([
  'kernel.shm_rmid_forced',
  'net.ipv4.ip_local_port_range',
  'net.ipv4.ip_local_reserved_ports',
  'net.ipv4.ip_unprivileged_port_start',
  'net.ipv4.ping_group_range',
  'net.ipv4.tcp_fin_timeout',
  'net.ipv4.tcp_keepalive_intvl',
  'net.ipv4.tcp_keepalive_probes',
  'net.ipv4.tcp_keepalive_time',
  'net.ipv4.tcp_rmem',
  'net.ipv4.tcp_syncookies',
  'net.ipv4.tcp_wmem',
])

/** The id of a user or group. Undefined for a name, which only the image could resolve, and past Kubernetes' bound. */
export function numericId(name: string | undefined): number | undefined {
  if (name === 'root') return 0
  return name !== undefined && /^\d+$/.test(name) && Number(name) < 2 ** 31 ? Number(name) : undefined
}

/** The members of a container's security context that stand for the option. Undefined if none do. */
export function securityOption(option: string): object | undefined {
  const [, name, value = 'true'] = /^([^=:]*)(?:[=:](.*))?$/s.exec(option) ?? []
  if (name === 'no-new-privileges') return value === 'false' ? {} : { allowPrivilegeEscalation: false }
  if (name === 'seccomp' && value === 'unconfined') return { seccompProfile: { type: 'Unconfined' } }
  if (name !== 'apparmor') return undefined
  return { appArmorProfile: value === 'unconfined' ? { type: 'Unconfined' } : { type: 'Localhost', localhostProfile: value } }
}

export function containerSecurity(container: ContainerSettings): object | undefined {
  const [user, group] = container.user?.split(':') ?? []
  const capabilities = (names: readonly string[] = []) =>
    unlessEmpty(names.map((name) => name.toUpperCase().replace(/^CAP_/, '')))
  return unlessEmpty({
    runAsUser: numericId(user),
    runAsGroup: numericId(group),
    // The Pod Security level `restricted` requires this field, even if `runAsUser` is not root.
    runAsNonRoot: Boolean(numericId(user)) || undefined,
    readOnlyRootFilesystem: container.readOnly || undefined,
    capabilities: unlessEmpty({ add: capabilities(container.capAdd), drop: capabilities(container.capDrop) }),
    ...Object.assign({}, ...(container.securityOptions ?? []).map(securityOption)),
    // Kubernetes refuses a privileged container that may not gain privileges.
    ...(container.privileged && { privileged: true, allowPrivilegeEscalation: undefined }),
  })
}

export function podSecurity({ groups = [], sysctls = {} }: ContainerSettings): object {
  return {
    // Docker filters system calls by default, and Kubernetes does not.
    seccompProfile: { type: 'RuntimeDefault' },
    supplementalGroups: unlessEmpty(groups.flatMap((group) => numericId(group) ?? [])),
    sysctls: unlessEmpty(Object.entries(sysctls).flatMap(([name, value]) => (safeSysctls.has(name) ? { name, value } : []))),
  }
}
