/** Parses `--secret`, `--config` and `--certificate` into a source name and the settings of its file. */
import { SkeinError } from '../../../base/errors.js'
import type { CertificateUse, ConfigUse, SecretUse } from '../../../model/spec/service.js'
import { count, fileMode } from '../flags.js'

type File = Omit<SecretUse, 'secret'>

export function secretUse(flag: string): string | SecretUse {
  const [secret, file] = nameAndFile('secret', flag)
  return Object.keys(file).length === 0 ? secret : { secret, ...file }
}

export function configUse(flag: string): string | ConfigUse {
  const [config, file] = nameAndFile('config', flag)
  return Object.keys(file).length === 0 ? config : { config, ...file }
}

export function certificateUse(flag: string): string | CertificateUse {
  const [host, file] = nameAndFile('certificate', flag)
  return Object.keys(file).length === 0 ? host : { host, ...file }
}

/**
 * For a task that runs as a process, secret and config files have a fixed owner and mode. Drops a `mode` that equals the fixed
 * one, and rejects any other mode, uid or gid.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function forProcess<Use extends SecretUse | ConfigUse>(use: string | Use): string | Use {
  if (typeof use === 'string') return use
  const [option, name] = 'secret' in use ? (['secret', use.secret] as const) : (['config', use.config] as const)
  const { uid, gid, mode, ...rest } = use
  if (uid !== undefined || gid !== undefined)
    throw rejection(
      option,
      name,
      `${uid === undefined ? 'gid' : 'uid'}: files belong to the user that the peer and its tasks run as; leave it out`,
    )
  if (mode === undefined) return use
  if (mode !== fileMode(fileModes[option]))
    throw rejection(option, name, `mode: files of ${option}s have ${fileModes[option]} and no other; leave it out`)
  return use.target === undefined ? name : (rest as Use)
}

function nameAndFile(option: keyof typeof fileModes, flag: string): readonly [name: string, file: File] {
  if (longForm.test(flag)) return readLongForm(option, flag)
  const equals = flag.indexOf('=')
  return equals < 0 ? [flag, {}] : [flag.slice(0, equals), { target: flag.slice(equals + 1) }]
}

/** Docker's long syntax: `source=NAME,target=PATH`. */
const longForm = /^(?:source|src|target|uid|gid|mode)=/
const fileModes = { secret: '0400', certificate: '0400', config: '0444' } as const

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
function readLongForm(option: keyof typeof fileModes, flag: string): readonly [name: string, file: File] {
  const invalid = (reason: string): SkeinError => rejection(option, flag, reason)
  let source: string | undefined
  let file: File = {}
  for (const part of flag.split(',')) {
    const equals = part.indexOf('=')
    const [key, value] = [part.slice(0, Math.max(0, equals)), part.slice(equals + 1)]
    if (value === '') throw invalid(`expected a value in ${part}`)
    if (key === 'source' || key === 'src') source = value
    else if (key === 'target') file = { ...file, target: value }
    else if (key === 'uid' || key === 'gid') file = { ...file, [key]: count(value) }
    else if (key === 'mode') file = { ...file, mode: fileMode(value) }
    else throw invalid(`expected source=NAME,target=PATH,mode=${fileModes[option]}, got ${part}`)
  }
  if (source === undefined) throw invalid(`add source=NAME, the ${option}`)
  return [source, file]
}

function rejection(option: string, flag: string, reason: string): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `--${option} ${flag}: ${reason}`, { option, got: flag })
}
