/** Reads `x-skein-certificates`. */
import type { CertificateUse } from '../../../../model/spec/service.js'
import { recordError } from '../diagnostics.js'
import { readCount, readText } from '../fields.js'
import { type FieldReader, fieldAt, listOf, mapOf, omitUndefined, readFileMode } from '../readers.js'

/**
 * @composeKeys services.x-skein-certificates
 * - `host`, `target`: These name the route's host, and the file in which the task gets its certificate.
 * - `uid`, `gid`, `mode`: These set the file's owner and permissions. They apply only to containers.
 */
const readCertificateUse = mapOf({ host: readText, target: readText, uid: readCount, gid: readCount, mode: readFileMode })

export const readCertificates: FieldReader<readonly (string | CertificateUse)[]> = listOf((item, diagnostics) => {
  if (item.source.kind !== 'map') return readText(item, diagnostics)
  const { host, ...file } = readCertificateUse(item, diagnostics)
  if (host === undefined) return recordError(fieldAt(item, 'host'), 'missing; name the host of a route', diagnostics)
  return { host, ...omitUndefined(file) }
}, 'a list of hosts')
