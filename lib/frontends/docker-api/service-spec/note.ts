/** The note in which a service keeps the spec that a Docker client has sent. Pure. */
import type { ServiceSpec } from '../../../model/spec/service.js'
import { withoutLogins } from '../rights.js'
import { withValue } from './field.js'
import { type DockerSpec, readDockerSpec } from './shape.js'

export interface SpecNote {
  readonly sent: DockerSpec
  /** How often a client has sent back the unchanged spec. Each time counts as a write; see `toSkein`. */
  readonly echoes: number
}

const envPath = 'TaskTemplate.ContainerSpec.Env'

/**
 * Viewers can read a note. So the note holds no labels, no logins and no values of variables, which the spec has anyway.
 * Without the mode, a scale leaves the note alone.
 */
export function noteText({ sent, echoes }: SpecNote): string {
  const names = sent.TaskTemplate?.ContainerSpec?.Env?.map((entry) => entry.replace(/=.*/s, '='))
  const docker = ['Labels', 'Mode', 'TaskTemplate.ContainerSpec.Labels'].reduce(
    (spec, path) => withValue(spec, path, undefined),
    withValue(sent, envPath, names),
  )
  return JSON.stringify({ docker, ...(echoes > 0 && { echoes }) }, withoutLogins)
}

/** A spec without a note, or with the note of another program, has an empty note. */
export function noteOf({ note = '{}', task: { env = {} } }: ServiceSpec): SpecNote {
  try {
    const { docker, echoes } = JSON.parse(note) as { readonly docker?: unknown; readonly echoes?: unknown }
    const sent = readDockerSpec(docker)
    const withValues = sent.TaskTemplate?.ContainerSpec?.Env?.map((entry) => {
      const name = entry.slice(0, -1)
      return entry.endsWith('=') && Object.hasOwn(env, name) ? entry + env[name] : entry
    })
    return { sent: withValue(sent, envPath, withValues), echoes: typeof echoes === 'number' ? echoes : 0 }
  } catch {
    return { sent: {}, echoes: 0 }
  }
}
