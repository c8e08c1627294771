/**
 * Makes `promisify(generateKeyPair)` run on the main thread in simulations. Otherwise virtual time would advance while the thread
 * pool works, and a call could time out. Import this before `lib/`.
 */
import { createPrivateKey, createPublicKey, generateKeyPair, generateKeyPairSync } from 'node:crypto'
import { promisify } from 'node:util'

async function generate(type: 'ec', { namedCurve }: { readonly namedCurve: string }) {
  const { privateKey, publicKey } = generateKeyPairSync(type, {
    namedCurve,
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    publicKeyEncoding: { type: 'spki', format: 'pem' },
  })
  return { privateKey: createPrivateKey(privateKey), publicKey: createPublicKey(publicKey) }
}

Object.assign(generateKeyPair, { [promisify.custom]: generate })
