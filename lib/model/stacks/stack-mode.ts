/** The mode of a stack. Its services carry it in labels, so a rollback or a restored backup brings it back with them. */

import type { ServiceSpec } from '../spec/service.js'

export const stackModes = ['compose', 'swarm'] as const

/** Whose defaults a stack file gets: Docker Compose's on one node, or Swarm's. See docs/guides/compose-mode.md. */
export type StackMode = (typeof stackModes)[number]

export const modeLabels = {
  mode: 'skein.stack.mode',
  /** The name of the stack's node at the time of the deploy. Unlike an id, it survives a rebuild of the host. */
  node: 'skein.stack.node',
  /** The project directory on that node. Absent if the stack was only deployed from other machines. */
  dir: 'skein.stack.dir',
  /** A JSON list of the files in that directory that the deploy has read, without the usual Compose files and `.env`. */
  files: 'skein.stack.files',
  /** Marks a service whose file names the stack's node in a constraint. It stays there when the stack moves. */
  pinned: 'skein.stack.pinned',
  /** Marks a service whose files were read by Compose's rules, in either mode. The value is Compose's name for the project. */
  project: 'skein.stack.project',
} as const

/** One way in which a stack behaves differently than under Docker Compose, or under Swarm. */
export interface ComposeDifference {
  /** Set for a difference from Swarm. */
  readonly from?: 'swarm'
  /** The subject. Later releases may add others. */
  readonly topic:
    | 'node'
    | 'folders'
    | 'missing-folders'
    | 'ports'
    | 'restart'
    | 'health'
    | 'names'
    | 'container-name'
    | 'shared-volume'
    | 'docker-socket'
    | 'traefik'
    | 'env-file'
    | 'ignored-keys'
    | 'job-attempts'
    | 'unchanged-job'
    | 'templates'
    | 'attachable'
    | 'container-labels'
  /** The cluster names of the affected services. */
  readonly services: readonly string[]
  /** The difference, for a person to read. */
  readonly text: string
}

/** What the services of a stack say about how to read its files. */
export interface StackModeInfo {
  readonly mode: StackMode
  /** Compose's name for the project. Absent unless the files were read by Compose's rules. */
  readonly project?: string
}

export function stackModeInfoOf(specs: readonly { readonly labels?: Readonly<Record<string, string>> }[]): StackModeInfo {
  const project = specs.map(({ labels }) => labels?.[modeLabels.project]).find(Boolean)
  return { mode: specs.some((spec) => modeOfService(spec) === 'compose') ? 'compose' : 'swarm', ...(project && { project }) }
}

export function modeOfService({ labels }: { readonly labels?: Readonly<Record<string, string>> }): StackMode {
  return labels?.[modeLabels.mode] === 'compose' ? 'compose' : 'swarm'
}

/**
 * Guesses whether a service is a long-running server. Most servers exit with 0 on `docker stop`. Compose mode treats that as
 * completion, but a deploy or a start must not leave them down.
 */
export function isServer({ ports = [], routes = [], task }: ServiceSpec): boolean {
  return ports.length > 0 || routes.length > 0 || task.health?.command !== undefined
}
