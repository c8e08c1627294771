/**
 * Tests wildcard certificates through the ACME dns-01 challenge, including interrupted and failed orders. A real peer orders them
 * from Pebble, the ACME test server of Let's Encrypt.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, type PeerOptions } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { hasPebble, startPebble } from '../../../support/pebble.js'
import { freePort } from '../../../support/ports.js'
import { get } from '../../../support/web.js'

/**
 * The DNS hook. It takes the same arguments as a script for lego's exec provider, but stores each TXT record in a file. The files
 * `hang` and `fail` make it misbehave.
 */
const hook = `
dir=$(dirname "$0")
echo "$1 $2" >> "$dir/calls"
case "$1" in
  present) printf %s "$3" > "$dir/$2txt"; [ -e "$dir/hang" ] && sleep 600; [ -e "$dir/fail" ] && echo token-123 && exit 3 ;;
  cleanup) rm -f "$dir/$2txt" ;;
esac
exit 0`

t.test('wildcards are ordered by dns-01 with an external account', { skip: !hasPebble && 'needs pebble' }, async (t) => {
  t.setTimeout(300_000)
  const dir = t.testdir({ hook })
  const at = (name: string) => join(dir, name)
  const record = (name: string) => at(`_acme-challenge.${name}.txt`)
  const [acmePort, httpsPort, hmacKey] = [await freePort(), await freePort(), randomBytes(32).toString('base64url')]
  const texts = (name: string) => (existsSync(at(`${name}.txt`)) ? [readFileSync(at(`${name}.txt`), 'utf8')] : [])
  // Pebble's DNS server has no addresses here, only the hook's TXT records. The port for http-01 (1) is unused.
  const newPebble = () => startPebble(dir, acmePort, 1, {}, '127.0.0.1', { texts, accounts: { customer: hmacKey } })
  let pebble = await newPebble()
  const withoutHook = {
    directory: `https://127.0.0.1:${acmePort}/dir`,
    externalAccount: { keyId: 'customer', hmacKey },
    dnsWaitMs: 0,
  }
  const withHook = { ...withoutHook, dnsCommand: ['sh', at('hook')] }
  const start = (acme: NonNullable<PeerOptions['acme']>) =>
    createPeer({ dir: at('peer'), httpPort: 0, httpsPort, publishAddress: '127.0.0.1', logger: silentLogger, acme })
  let peer = await start(withoutHook)
  t.teardown(async () => {
    await peer.stop({ timeoutMs: 0 })
    await pebble.stop()
  })
  const restart = async (acme: NonNullable<PeerOptions['acme']>) => {
    await peer.stop({ timeoutMs: 0 })
    peer = await start(acme)
  }
  const shop = () => peer.namespace('shop')
  const reaches = (state: string) =>
    eventually(`the certificate is ${state}`, async () =>
      (await shop().certificates.list()).items.find((each) => each.state === state && !each.renewing),
    )
  const spec = (host: string) => ({
    name: 'web',
    task: { command: ['true'] },
    mode: { replicas: 0 },
    routes: [{ host, tls: 'acme' as const, redirect: false }],
  })

  await peer.namespaces.create({ name: 'shop', allow: ['process'], hosts: ['*.shop.test', 'a.other.test'] })
  await t.rejects(shop().services.create(spec('*.other.test')), /not given to namespace shop/)
  await shop().services.create(spec('*.shop.test'))
  t.match((await reaches('failing')).problem, 'the leader has none; start every manager with --acme-dns-command')
  await t.rejects(shop().certificates.renew('*.shop.test'), /the leader has none/)
  t.equal(pebble.orders(), 0)

  writeFileSync(at('hang'), '')
  await restart(withHook)
  await eventually('the record is set', () => existsSync(record('shop.test')))
  await peer.stop({ timeoutMs: 0 })
  rmSync(at('hang'))
  await restart(withHook)
  const first = await reaches('valid')
  await eventually('the record is removed', () => !existsSync(record('shop.test')))
  const calls = ['present', 'cleanup', 'present', 'cleanup'].map((action) => `${action} _acme-challenge.shop.test.\n`)
  t.equal(readFileSync(at('calls'), 'utf8'), calls.join(''), 'the next leader removes the record of an unfinished order')
  t.match(first, { host: '*.shop.test', issuer: /Pebble/, renewsAt: Date })
  t.notMatch(JSON.stringify([first, await peer.ca.show()]), 'PRIVATE KEY')
  const served = () => get('127.0.0.1', `https://any.shop.test:${httpsPort}/..`, { ca: pebble.root, path: '/..' })
  // The path `/..` is rejected by the proxy itself, so the TLS handshake can be tested without a task.
  t.equal((await eventually('the certificate is served', () => served().catch(() => undefined))).status, 400)

  const second = await shop().certificates.renew('*.shop.test', { wait: true })
  t.not(second.serial, first.serial)
  t.same((await peer.certificates.list()).items, [], 'another namespace sees nothing')
  await t.rejects(peer.certificates.renew('*.shop.test'), { code: 'ERR_SKEIN_NOT_FOUND' })

  // Whatever its settings, Pebble reuses one in a hundred valid authorisations, and such an order needs no record.
  await pebble.stop()
  pebble = await newPebble()
  writeFileSync(at('fail'), '')
  await t.rejects(shop().certificates.renew('*.shop.test', { wait: true }), /^(?!.*token-123).*exited with exit code 3/)
  await eventually('the record of a failed order is removed', () => !existsSync(record('shop.test')))
  t.equal((await reaches('failing')).serial, second.serial, 'the old certificate stays')
})
