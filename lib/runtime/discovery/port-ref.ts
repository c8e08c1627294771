/**
 * Identifies a service's port in a way that also matches the ports of tasks from earlier spec versions, which still serve during
 * a rollout.
 */
import type { Protocol, TaskPort } from '../../model/traffic/port.js'

export interface PortRef {
  readonly protocol: Protocol
  readonly name?: string | undefined
  readonly target?: number | undefined
  /** The service has no other port of this protocol. An update may then rename or renumber it without a gap. */
  readonly isOnly?: boolean | undefined
}

/** @param all Every port of the service. */
export function portRefOf({ protocol, name, target }: TaskPort, all: readonly TaskPort[]): PortRef {
  return { protocol, name, target, isOnly: all.filter((each) => each.protocol === protocol).length === 1 }
}

/** The port of a task that `ref` means: by name, else by target, else the only one. */
export function findPort<Found extends TaskPort>(ports: readonly Found[], ref: PortRef): Found | undefined {
  const candidates = ports.filter(({ protocol }) => protocol === ref.protocol)
  return (
    candidates.find(({ name }) => name !== undefined && name === ref.name) ??
    candidates.find(({ name, target }) => target === ref.target && (target !== undefined || name === ref.name)) ??
    (ref.isOnly === true && candidates.length === 1 ? candidates[0] : undefined)
  )
}
