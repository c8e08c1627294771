/** Parses `--secret` and `--config` into a source name and an optional target. */
import { SkeinError } from '../../base/errors.js'
import type { ConfigUse, SecretUse } from '../../model/service.js'

export function secretUse(flag: string): string | SecretUse {
  const [secret, target] = nameAndTarget('secret', flag)
  return target === undefined ? secret : { secret, target }
}

export function configUse(flag: string): string | ConfigUse {
  const [config, target] = nameAndTarget('config', flag)
  return target === undefined ? config : { config, target }
}

function nameAndTarget(option: 'secret' | 'config', flag: string): readonly [name: string, target: string | undefined] {
  if (longForm.test(flag)) return readLongForm(option, flag)
  const equals = flag.indexOf('=')
  return equals < 0 ? [flag, undefined] : [flag.slice(0, equals), flag.slice(equals + 1)]
}

/** Docker's long syntax: `source=NAME,target=PATH`. */
const longForm = /^(?:source|src|target|uid|gid|mode)=/
const fileModes = { secret: '0400', config: '0444' } as const

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
function readLongForm(option: 'secret' | 'config', flag: string): readonly [name: string, target: string | undefined] {
  const refuse = (why: string): SkeinError =>
    new SkeinError('ERR_SKEIN_INVALID_OPTION', `--${option} ${flag}: ${why}`, { option, got: flag })
  let [source, target]: (string | undefined)[] = []
  for (const part of flag.split(',')) {
    const equals = part.indexOf('=')
    const [key, value] = [part.slice(0, Math.max(0, equals)), part.slice(equals + 1)]
    if (value === '') throw refuse(`expected a value in ${part}`)
    if (key === 'source' || key === 'src') source = value
    else if (key === 'target') target = value
    else if (key === 'uid' || key === 'gid')
      throw refuse(`${key}: files belong to the user that the peer and its tasks run as; leave it out`)
    else if (key !== 'mode') throw refuse(`expected source=NAME,target=PATH,mode=${fileModes[option]}, got ${part}`)
    // Docker reads the digits as octal, with or without the leading 0.
    else if (Number.parseInt(value, 8) !== Number.parseInt(fileModes[option], 8) || !/^0?[0-7]{3}$/.test(value))
      throw refuse(`mode: files of ${option}s have ${fileModes[option]} and no other; leave it out`)
  }
  if (source === undefined) throw refuse(`add source=NAME, the ${option}`)
  return [source, target]
}
