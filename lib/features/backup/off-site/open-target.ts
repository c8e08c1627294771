/**
 * Validates the URL and credentials of a backup target (an S3 bucket or a directory), and opens it as an object store. Opening
 * does no I/O.
 */

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Clock } from '../../../base/clock.js'
import { sha256Hex } from '../../../base/values/sha256.js'
import { warnOfUnknownOptions } from '../../../base/values/unknown-options.js'
import { type S3Access, s3From } from '../../../model/data/off-site.js'
import { invalidOption, rejectUnknownOptionsIn } from '../../../model/options.js'
import type { BackupTarget } from '../../../protocol/contract/data/off-site.js'
import { fileTarget } from './file-target.js'
import { s3Target } from './s3-target.js'
import type { ObjectStore } from './target.js'

const s3Options = ['accessKeyId', 'secretAccessKey', 'sessionToken', 'region', 'endpoint'] as const
type Env = Readonly<Record<string, string | undefined>>

/** S3 allows keys of 1,024 bytes, and skein appends fewer than 100 to the prefix. */
const prefixBytesMax = 900

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function openTarget(input: BackupTarget, clock: Clock, env: Env = process.env): ObjectStore {
  const { url, s3 } = resolveTarget(input, env)
  if (isDirectory(url)) {
    if (isPath(url)) return fileTarget(url, resolve(fileURLToPath(url)))
    throw invalidOption('url', 'url: expected a directory with its drive, such as file:///C:/backups', undefined)
  }
  const [bucket = '', ...prefix] = url.slice('s3://'.length).split('/')
  return s3Target({ url, bucket, prefix: prefix.map((part) => `${part}/`).join(''), ...s3 }, clock)
}

export function isDirectory(url: string): boolean {
  return url.startsWith('file:')
}

/**
 * Validates a target, and fills in S3 settings from environment variables. No error repeats the URL, which may hold a password by
 * mistake.
 */
export function resolveTarget(input: BackupTarget, env: Env = process.env): { readonly url: string; readonly s3: S3Access } {
  const invalid = (option: string, message: string) => invalidOption(option, `${option}: ${message}`, undefined)
  const url = typeof input?.url === 'string' ? input.url.replace(/(?<=[^/])\/+$/, '') : ''
  // A client on Windows may schedule backups to a directory of the managers, which has no drive.
  if (/^file:\/[^?#]*$/.test(url) && (isPath(url) || isPath(url, { windows: false }))) {
    warnOfUnknownOptions('s3', input.s3, s3Options)
    return { url, s3: {} }
  }
  const [, prefix] = /^s3:\/\/[a-z0-9][-\w.]{1,254}((?:\/[^/\p{Cc}\p{Cs}]+)*)$/iu.exec(url) ?? []
  if (prefix === undefined || /\/\.\.?(?:\/|$)/.test(prefix) || Buffer.byteLength(prefix) > prefixBytesMax)
    throw invalid('url', `expected s3://bucket/prefix with a prefix of at most ${prefixBytesMax} bytes, or file:///path`)
  rejectUnknownOptionsIn('s3', input.s3, s3Options)
  const s3 = s3From(env, input.s3)
  const { accessKeyId, secretAccessKey, sessionToken = 'none', region = 'none', endpoint = 'https://none' } = s3
  if (accessKeyId === undefined || secretAccessKey === undefined)
    throw invalid(
      's3',
      'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; skein reads no AWS_PROFILE, no file and no metadata service',
    )
  if (![accessKeyId, sessionToken].every((text) => /^[!-~]+$/.test(text)))
    throw invalid('s3', 'AWS_ACCESS_KEY_ID or AWS_SESSION_TOKEN holds a space or a line break; remove it')
  if (!/^[-\w]{1,64}$/.test(region)) throw invalid('s3.region', 'expected a name like eu-central-1 (env AWS_REGION)')
  if (!/^https?:\/\/[^@?#\s]+$/.test(endpoint) || !URL.canParse(endpoint))
    throw invalid('s3.endpoint', 'expected http://HOST or https://HOST, without a user or a query (env AWS_ENDPOINT_URL)')
  return { url, s3 }
}

/** Equal for the same location with other credentials. */
export function idOfTarget({ url, s3 }: BackupTarget): string {
  return sha256Hex(`${url} ${s3?.endpoint}`).slice(0, 16)
}

function isPath(url: string, rules?: { readonly windows: boolean }): boolean {
  try {
    return !fileURLToPath(url, rules).includes('\0')
  } catch {
    return false // the caller says what is expected
  }
}
