import { generateKeyPairSync, randomInt, sign, X509Certificate } from 'node:crypto'
import * as der from '../../lib/base/der.js'

const oids = {
  organization: '2.5.4.10',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  commonName: '2.5.4.3',
  altName: '2.5.29.17',
  constraints: '2.5.29.19',
}

/** A key and its self-signed certificate for 3 days, as PEM. @param names Such as `DNS:a.test,IP:127.0.0.1`. */
export function selfSigned(names: string, organization?: string, nowMs = Date.now()): string {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const algorithm = der.sequence(der.oid(oids.ecdsaWithSha256))
  const part = (id: string, value: string) => der.set(der.sequence(der.oid(id), der.utf8String(value)))
  const subject = der.sequence(...(organization ? [part(oids.organization, organization)] : []), part(oids.commonName, 'test'))
  const extension = (id: string, ...parts: Buffer[]) => der.sequence(der.oid(id), der.octetString(der.sequence(...parts)))
  const body = der.sequence(
    der.explicit(0, der.integer(2)), // version 3
    der.integer(randomInt(1, 2 ** 31)),
    algorithm,
    subject,
    der.sequence(der.time(nowMs), der.time(nowMs + 3 * 86_400_000)),
    subject,
    publicKey.export({ format: 'der', type: 'spki' }),
    der.explicit(
      3,
      der.sequence(extension(oids.constraints, der.boolean(true)), extension(oids.altName, ...names.split(',').map(altName))),
    ),
  )
  const certificate = new X509Certificate(der.sequence(body, algorithm, der.bitString(sign('sha256', body, privateKey))))
  return `${privateKey.export({ format: 'pem', type: 'pkcs8' })}${certificate}`
}

function altName(name: string): Buffer {
  const [kind, value = ''] = name.split(':')
  return kind === 'IP' ? der.implicit(7, Buffer.from(value.split('.').map(Number))) : der.implicit(2, Buffer.from(value))
}
