/** Pebble, an ACME server for tests, on loopback. Its own DNS server keeps all validations on loopback too. */
import { spawn, spawnSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { globalAgent } from 'node:https'
import { join } from 'node:path'
import { decode, encode } from 'dns-packet'
import { eventually } from './engine.js'
import { freePort } from './ports.js'
import { selfSigned } from './self-signed.js'
import { get } from './web.js'

export const hasPebble = spawnSync('pebble', ['-h']).error === undefined

/**
 * Starts Pebble, and makes this process trust its certificate.
 * @param addresses The IP address of each name that exists.
 * @param more The TXT records of a name, and the HMAC keys of the external accounts by their ids.
 * @param host Where the server listens. Any address but loopback must be inside the tests' network sandbox (the lab).
 */
export async function startPebble(
  dir: string,
  port: number,
  httpPort: number,
  addresses: Readonly<Record<string, string>>,
  host = '127.0.0.1',
  more: { texts?(name: string): readonly string[]; readonly accounts?: Readonly<Record<string, string>> } = {},
) {
  const dns = createSocket('udp4', (packet, from) => {
    const { id, questions = [] } = decode(packet)
    const known = questions.filter(({ type, name }) => type === 'A' && name in addresses)
    const answers = known.map(({ name }) => ({ type: 'A' as const, name, data: addresses[name] as string }))
    const texts = questions.flatMap(({ type, name }) =>
      ((type === 'TXT' && more.texts?.(name)) || []).map((data) => ({ type: 'TXT' as const, name, data })),
    )
    dns.send(encode({ type: 'response', id, questions, answers: [...answers, ...texts] }), from.port, from.address)
  })
  await once(dns.bind(0, '127.0.0.1'), 'listening')
  const [ca, certificate, config] = [selfSigned(`IP:${host}`), join(dir, 'tls.pem'), join(dir, 'pebble.json')]
  const management = `${host}:${await freePort()}`
  const pebble = {
    listenAddress: `${host}:${port}`,
    managementListenAddress: management,
    httpPort,
    certificate,
    privateKey: certificate,
    ...(more.accounts && { externalAccountBindingRequired: true, externalAccountMACKeys: more.accounts }),
  }
  writeFileSync(certificate, ca)
  writeFileSync(config, JSON.stringify({ pebble }))
  const env = { PATH: process.env.PATH, PEBBLE_VA_NOSLEEP: '1', PEBBLE_WFE_NONCEREJECT: '0', PEBBLE_AUTHZREUSE: '0' }
  const child = spawn('pebble', ['-config', config, '-dnsserver', `127.0.0.1:${dns.address().port}`], { env })
  const exited = once(child, 'exit')
  const log: string[] = []
  child.stdout.on('data', (chunk) => log.push(String(chunk)))
  globalAgent.options.ca = ca
  const read = (url: string) => eventually('pebble answers', () => get(host, url, { ca }).catch(() => undefined))
  await read(`https://${host}:${port}/dir`)
  return {
    /** The server's own certificate. */
    certificate: ca,
    root: (await read(`https://${management}/roots/0`)).body,
    orders: () => log.join('').split('Added order').length - 1,
    async stop() {
      dns.close()
      child.kill()
      await exited
    },
  }
}
