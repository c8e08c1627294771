/**
 * Tests how skein reads a firewall that other programs have changed, using sample output. `system/runtime/drivers/docker/firewall`
 * does the same with the real programs. A hook is a rule that jumps to one of skein's chains.
 */
import t from 'tap'
import { mayLackRules } from '../../../../lib/runtime/drivers/docker/host/lost-rules.js'
import { engineChains, forwardsWithin, hasEngineRules } from '../../../../lib/runtime/drivers/engine-rules.js'
import { hookLines, isHooked, type OwnChain, readSaved, removeLines } from '../../../../lib/runtime/drivers/own-chains.js'

const chain: OwnChain = { table: 'filter', name: 'OWN', hooks: ['INPUT -i br-1'] }
const [hook, unhook] = ['-I INPUT -i br-1 -j OWN', '-D INPUT -i br-1 -j OWN']
/** iptables-save either fails with this exit code, or succeeds and omits the table. */
const refusals = [1, "# Table `filter' is incompatible, use 'nft' tool.\n"]

/** @param check The result of `iptables -C`. @param jumps The kernel's count of the hooks, if the chain exists. */
function savedWith(refusal: string | number, check: string | number, jumps?: number): Promise<string> {
  return readSaved(
    async (program, args) => {
      if (program === 'iptables-save') return refusal
      if (jumps === undefined) return 1
      if (args.includes('-S')) return '-N OWN\n-A OWN -j DROP\n'
      return args.includes('-C') ? check : `Chain OWN (${jumps} references)\n`
    },
    [chain],
  )
}

t.test('in a table that cannot be printed, a hook is added only if it is missing', async (t) => {
  for (const refusal of refusals) {
    const stateOf = async (check: string | number, jumps?: number) => {
      const saved = await savedWith(refusal, check, jumps)
      return [isHooked(chain, saved), hookLines(chain, saved), removeLines(chain, saved).includes('-X OWN')]
    }
    t.strictSame(await stateOf(1), [false, [hook], true], 'no chain')
    t.strictSame(await stateOf(1, 0), [false, [hook], true], 'no hook')
    t.strictSame(await stateOf(3, 0), [false, [hook], true], 'no hook, and the search fails at the foreign rule')
    t.strictSame(await stateOf('', 1), [true, [unhook, hook], true], 'a hook before the foreign rule')
    t.strictSame(await stateOf(3, 1), [true, [], false], 'a hook behind it')
    t.strictSame(await stateOf('', 9), [true, [], false], 'the duplicates of an earlier release')
    t.match(await savedWith(refusal, '', 1), ':OWN - [0:0]\n-A OWN -j DROP\n')
  }
})

t.test('a hook in a chain that is listed too is deleted only once', async (t) => {
  const own: OwnChain = { ...chain, hooks: ['DOCKER-USER'] }
  const savedAt = (jumps: number) =>
    readSaved(
      async (program, args) => {
        if (program === 'iptables-save') return 1
        if (!args.includes('-S')) return `Chain OWN (${jumps} references)\n`
        return args.includes('OWN') ? '-N OWN\n' : '-N DOCKER-USER\n-A DOCKER-USER -j OWN\n-A DOCKER-USER -j RETURN\n'
      },
      [own, { table: 'filter', name: 'DOCKER-USER', hooks: [] }],
    )
  t.strictSame(hookLines(own, await savedAt(1)), ['-D DOCKER-USER -j OWN', '-I DOCKER-USER -j OWN'])
  t.strictSame(hookLines(own, await savedAt(9)), [], 'beside the duplicates of an earlier release, it stays')
})

t.test('in a table that can be printed, duplicate hooks are replaced with one, and other rules stay', async (t) => {
  const saved = `-A INPUT -j OWNER\n${'-A INPUT -i br-1 -j OWN\n'.repeat(2)}`
  t.strictSame(hookLines(chain, await readSaved(async () => saved, [chain])), [unhook, unhook, hook])
})

t.test("another program's native chain does not make its table unreadable", async (t) => {
  const saved = "# Table `filter' contains incompatible base-chains, use 'nft' tool to list them.\n*filter\nCOMMIT\n"
  t.equal(await readSaved(async () => saved, [chain]), saved)
})

const nat = '-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER\n'
const filters = {
  '20.10': '-A FORWARD -j DOCKER-ISOLATION-STAGE-1\n-A FORWARD -o br-1 -j DOCKER\n-A FORWARD -i br-1 -o br-1 -j ACCEPT\n',
  '28': '-A FORWARD -j DOCKER-FORWARD\n-A DOCKER-BRIDGE -o br-1 -j DOCKER\n-A DOCKER-FORWARD -i br-1 -j ACCEPT\n',
}

t.test("Docker's rules count as lost if those of a bridge, of FORWARD or of nat are gone", async (t) => {
  for (const [version, filter] of Object.entries(filters)) {
    const states = [nat + filter, filter, nat + filter.replace(/^-A FORWARD.*\n/gm, ''), '-A FORWARD -j DOCKER-USER\n', '']
    t.strictSame(
      states.map((saved) => hasEngineRules(saved, ['br-1'])),
      [true, false, false, false, false],
      version,
    )
    t.equal(hasEngineRules(nat + filter, ['br-1', 'br-2']), false)
    t.equal(hasEngineRules(`# unreadable nat\n${filter}`, ['br-1']), true)
  }
  for (const refusal of refusals) t.equal(hasEngineRules(await readSaved(async () => refusal, engineChains), ['br-1']), undefined)
})

t.test('connections bypass the proxy only where the firewall is known to pass them', async (t) => {
  const drops = ':FORWARD DROP [0:0]\n'
  const states = [drops + nat + filters[28], ':FORWARD ACCEPT [0:0]\n', drops, '-A FORWARD -j REJECT\n', '# unreadable filter\n']
  t.strictSame(
    states.map((saved) => forwardsWithin(saved, 'br-1')),
    [true, true, false, false, false],
  )
})

t.test('an engine that writes no rules, or has its own iptables, is not expected to have any', async (t) => {
  t.ok(mayLackRules('dockerd\0--iptables=false\0', ''))
  t.ok(mayLackRules('dockerd\0', '{ "iptables": false }'))
  t.ok(mayLackRules('dockerd\0--config-file=/var/snap/docker/1/config/daemon.json\0', '{}'))
  t.notOk(mayLackRules('dockerd\0--ip6tables=false\0--iptables=true\0', '{ "ip6tables": false }'))
})
