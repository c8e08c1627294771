/** Finds the values of secrets elsewhere in a stack, so that an export does not print them. */
import { limitConcurrency } from '../../base/async/limit-concurrency.js'
import { payloadBytesMax } from '../../model/data/payload.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ExportInput } from '../kubernetes/index.js'

/** A shorter secret, such as `postgres`, occurs in texts by chance. It matches only a whole value or file. */
const soughtBytesMin = 12
/** More at once would only queue at the leader. */
const callsAtOnceMax = 16

export function secretDetector(secrets: readonly (string | Uint8Array)[]): (data: string | Uint8Array) => boolean {
  const textOf = (data: string | Uint8Array) => Buffer.from(data).toString('latin1').trim()
  const values = secrets.map(textOf).filter((value) => value !== '')
  // A secret may be an env file, which the stack also reads with `env_file`.
  const wholes = new Set([...values, ...values.flatMap((value) => value.match(/^\w+=.+/gm) ?? [])])
  return (data) => {
    const text = textOf(data)
    return wholes.has(text) || values.some((value) => value.length >= soughtBytesMin && text.includes(value))
  }
}

/**
 * Returns the strings and configs of a stack that equal one of the secrets. The cluster never reveals a secret, and only compares
 * it with a whole value, so each candidate is sent for comparison.
 */
export async function repeatedSecrets(
  cluster: Cluster,
  secrets: readonly { readonly id: string }[],
  { services, configs }: Pick<ExportInput, 'services' | 'configs'>,
  call: Call,
): Promise<readonly Uint8Array[]> {
  const inConfigs = [...configs.values()].flatMap((data) => (data.includes(0) ? [] : wordsIn(Buffer.from(data).toString())))
  // The file of a secret often ends with a newline, which a variable lacks.
  const texts = new Set(
    [...services.flatMap(candidatesIn), ...inConfigs].flatMap((text) => [
      text,
      ...['', '\n', '\r\n'].map((end) => text.trim() + end),
    ]),
  )
  const candidates = [...Array.from(texts, (text) => Buffer.from(text)), ...configs.values()].filter(
    ({ length }) => length > 0 && length <= payloadBytesMax.secret,
  )
  const limit = limitConcurrency(callsAtOnceMax)
  const found: Uint8Array[] = []
  for (const { id } of secrets) {
    const matches = await Promise.all(candidates.map((data) => limit(() => cluster.secrets.matches(id, data, call))))
    found.push(...candidates.filter((_, at) => matches[at]))
  }
  return found
}

/** Whole variables, and the long words of variables, commands and labels, such as the password in a URL. */
function candidatesIn({ task, preDeploy, labels }: ServiceSpec): readonly string[] {
  const { env, command, container, health, ready } = task
  const variables = [env, preDeploy?.env].flatMap((each) => Object.values(each ?? {}))
  const others = [command, container?.entrypoint, health?.command, ready?.command, preDeploy?.command, labels, container?.labels]
  return [...variables, ...[...variables, ...others.flatMap((each) => Object.values<string>(each ?? {}))].flatMap(wordsIn)]
}

/** A secret may hold any separator itself, as base64 holds `/` and `=`. So the text is split in several ways. */
function wordsIn(text: string): readonly string[] {
  const words = [/["']/, /[\s"'<>]/, /[\s:@;&,"']/, /[^\w.+~-]/].flatMap((separator) => text.split(separator))
  const values = words.flatMap((word) => [word, word.slice(word.indexOf('=') + 1), /:\/\/[^:]*:(.+)@/.exec(word)?.[1] ?? ''])
  return [text, ...values.filter((value) => !value.includes('\n'))].filter(({ length }) => length >= soughtBytesMin)
}
