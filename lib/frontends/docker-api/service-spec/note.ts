/**
 * Stores the spec that a Docker client sent in the service's free-form `note` field, so that the API can return it as it was
 * sent, including settings that skein has no field for. Pure.
 */
import type { ServiceSpec } from '../../../model/spec/service.js'
import { withoutLogins } from '../rights.js'
import { withValue } from './field.js'
import { type DockerSpec, readDockerSpec } from './shape.js'

export interface SpecNote {
  readonly sent: DockerSpec
  /**
   * How often a client has sent back the unchanged spec. Counting this changes the note, and so raises the service's version,
   * which such clients wait for.
   */
  readonly echoes: number
}

const envPath = 'TaskTemplate.ContainerSpec.Env'

/**
 * The viewer role can read notes, so labels, credentials and the values of variables are left out; the spec has them anyway. The
 * mode is left out so that scaling does not change the note.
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
