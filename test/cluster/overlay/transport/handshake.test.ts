/**
 * Tests the handshake that follows TLS on a connection between peers, without a network. The dialler, which opened the
 * connection, and the acceptor agree on a wire version and authenticate each other.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { type EstablishedHandshake, Handshake, type LocalEnd } from '../../../../lib/overlay/transport/handshake.js'
import type { Identity } from '../../../../lib/protocol/security/index.js'

const a = 'aaaaaaaaaaaa'
const b = 'bbbbbbbbbbbb'

const cluster = 'cluster00000'
const manager = (node: string): Identity => ({ node, role: 'manager', cluster, key: `key of ${node}` })

/**
 * The dialler's settings. `identify` verifies the peer's certificate chain, `admit` may return a refusal, and `meant` is the node
 * that the dialler expects to reach.
 */
function diallerEnd(overrides: Partial<LocalEnd> = {}): LocalEnd {
  return {
    node: a,
    role: 'manager',
    versions: { min: 1, max: 1 },
    instance: 'one',
    purpose: 'all',
    chain: [Uint8Array.of(1)],
    remote: 'there:1',
    meant: undefined,
    identify: () => manager(b),
    admit: () => undefined,
    ...overrides,
  }
}

const acceptorEnd = (overrides: Partial<LocalEnd> = {}): LocalEnd =>
  diallerEnd({ node: b, instance: 'two', remote: 'here:2', identify: () => manager(a), ...overrides })

type Outcome = EstablishedHandshake | { readonly type: 'failed'; readonly error: SkeinError } | undefined

interface Ends {
  readonly dialler: Outcome
  readonly acceptor: Outcome
  readonly messages: number
}

/** Runs both ends against each other. `tamper` may alter each message in transit. */
function runHandshake(
  dialler: LocalEnd,
  acceptor: LocalEnd,
  tamper: (message: Uint8Array, index: number) => Uint8Array = (message) => message,
): Ends {
  const machines = { dialler: new Handshake('dialler', dialler), acceptor: new Handshake('acceptor', acceptor) }
  const outcomes: { dialler: Outcome; acceptor: Outcome } = { dialler: undefined, acceptor: undefined }
  const queue: { to: 'dialler' | 'acceptor'; message: Uint8Array }[] = []
  let messages = 0
  const take = (side: 'dialler' | 'acceptor', { send, outcome }: ReturnType<Handshake['start']>): void => {
    for (const message of send) queue.push({ to: side === 'dialler' ? 'acceptor' : 'dialler', message })
    if (outcome !== undefined) outcomes[side] = outcome
  }
  take('dialler', machines.dialler.start())
  take('acceptor', machines.acceptor.start())
  for (let item = queue.shift(); item !== undefined; item = queue.shift()) {
    const message = tamper(item.message, messages++)
    if (outcomes[item.to] === undefined) take(item.to, machines[item.to].receive(message))
  }
  return { ...outcomes, messages }
}

t.test('two managers of one cluster learn each other’s identity', async (t) => {
  const { dialler, acceptor } = runHandshake(diallerEnd(), acceptorEnd())
  t.strictSame(dialler, { type: 'established', identity: manager(b), version: 1, purpose: 'all', instance: 'two' })
  t.strictSame(acceptor, { type: 'established', identity: manager(a), version: 1, purpose: 'all', instance: 'one' })
})

t.test('each end receives the other’s certificate chain for verification', async (t) => {
  const seen: (readonly Uint8Array[])[] = []
  const verify = (identity: Identity) => (chain: readonly Uint8Array[]) => {
    seen.push(chain)
    return identity
  }
  runHandshake(
    diallerEnd({ chain: [Uint8Array.of(1), Uint8Array.of(2, 3)], identify: verify(manager(b)) }),
    acceptorEnd({ chain: [], identify: verify(manager(a)) }),
  )
  t.strictSame(
    seen.map((chain) => chain.map((each) => [...each])),
    [[[1], [2, 3]], []],
  )
})

t.test('the dialler chooses the purpose of the link', async (t) => {
  const { dialler, acceptor } = runHandshake(diallerEnd({ purpose: 'bulk' }), acceptorEnd())
  t.match([dialler, acceptor], [{ purpose: 'bulk' }, { purpose: 'bulk' }])
})

t.test('the ends agree on their newest common wire version', async (t) => {
  const { dialler, acceptor } = runHandshake(
    diallerEnd({ versions: { min: 1, max: 5 } }),
    acceptorEnd({ versions: { min: 2, max: 3 } }),
  )
  t.match([dialler, acceptor], [{ version: 3 }, { version: 3 }])
})

const reject = (): never => {
  throw new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', 'certificate (expired): long ago', { reason: 'expired' })
}
const removed = new SkeinError('ERR_SKEIN_REMOVED', 'node was removed', { node: a })
/** Columns: the title, the settings of each end, and the error expected at each end. */
const refusalCases: readonly (readonly [
  title: string,
  dialler: Partial<LocalEnd>,
  acceptor: Partial<LocalEnd>,
  dialler: object,
  acceptor: object,
])[] = [
  [
    'a dialler whose certificate proves nothing',
    {},
    { identify: reject },
    { code: 'ERR_SKEIN_BAD_CERTIFICATE', message: /^there:1 refused the connection: your certificate/ },
    { code: 'ERR_SKEIN_BAD_CERTIFICATE', message: /^here:2: certificate/ },
  ],
  [
    'an acceptor whose certificate proves nothing',
    { identify: reject },
    {},
    { code: 'ERR_SKEIN_BAD_CERTIFICATE', message: /^there:1: certificate/ },
    { code: 'ERR_SKEIN_BAD_CERTIFICATE', message: /^here:2 refused the connection: your certificate/ },
  ],
  [
    'a newer wire version',
    { versions: { min: 2, max: 3 } },
    {},
    { code: 'ERR_SKEIN_WIRE_VERSION', detail: { ours: 3, theirs: 1 } },
    { code: 'ERR_SKEIN_WIRE_VERSION', detail: { ours: 1, theirs: 3 } },
  ],
  [
    'an older wire version',
    {},
    { versions: { min: 4, max: 4 } },
    { code: 'ERR_SKEIN_WIRE_VERSION', detail: { ours: 1, theirs: 4 } },
    { code: 'ERR_SKEIN_WIRE_VERSION', detail: { ours: 4, theirs: 1 } },
  ],
  [
    'a removed node',
    {},
    { admit: () => removed },
    { code: 'ERR_SKEIN_REMOVED', detail: { node: a } },
    { code: 'ERR_SKEIN_REMOVED', detail: { node: a } },
  ],
  ['a peer the dialler refuses', { admit: () => removed }, {}, { code: 'ERR_SKEIN_REMOVED' }, { code: 'ERR_SKEIN_REMOVED' }],
  ['itself', {}, { node: a, instance: 'one' }, { code: 'ERR_SKEIN_PRECONDITION' }, { code: 'ERR_SKEIN_PRECONDITION' }],
  [
    'another process with the same node id',
    {},
    { node: a },
    { code: 'ERR_SKEIN_ALREADY_EXISTS', detail: { name: a } },
    { code: 'ERR_SKEIN_ALREADY_EXISTS' },
  ],
]
for (const [title, dialler, acceptor, atDialler, atAcceptor] of refusalCases) {
  t.test(`refused with the same code at both ends: ${title}`, async (t) => {
    const ends = runHandshake(diallerEnd(dialler), acceptorEnd(acceptor))
    t.match(ends, { dialler: { type: 'failed', error: atDialler }, acceptor: { type: 'failed', error: atAcceptor } })
  })
}

// Being told that it was removed, or that it is a duplicate, is fatal for a node. From an untrusted peer, those errors therefore
// become ERR_SKEIN_UNREACHABLE.
t.test('only a manager’s refusal can be fatal, and other refusals fail only the dial', async (t) => {
  const errorFor = (identify: LocalEnd['identify'], rejection: SkeinError) =>
    runHandshake(diallerEnd({ identify }), acceptorEnd({ admit: () => rejection })).dialler
  const duplicateError = new SkeinError('ERR_SKEIN_ALREADY_EXISTS', 'another process runs as this node', {
    kind: 'node',
    name: a,
  })
  const worker = (): Identity => ({ ...manager(b), role: 'worker' })
  for (const rejection of [removed, duplicateError]) {
    t.match(
      errorFor(() => manager(b), rejection),
      { type: 'failed', error: { code: rejection.code } },
    )
    for (const identify of [reject, worker])
      t.match(errorFor(identify, rejection), {
        error: { code: 'ERR_SKEIN_UNREACHABLE', message: /not authenticated as a manager/ },
      })
  }
  const busy = new SkeinError('ERR_SKEIN_BUSY', 'full', { limit: 'links' })
  t.match(errorFor(worker, busy), { error: { code: 'ERR_SKEIN_BUSY' } })
})

t.test('a holder of a node’s own key can report a duplicate but not a removal', async (t) => {
  const duplicateError = new SkeinError('ERR_SKEIN_ALREADY_EXISTS', 'another process runs as this node', {
    kind: 'node',
    name: a,
  })
  for (const role of ['worker', 'manager'] as const) {
    const stolen = (rejection: SkeinError) =>
      runHandshake(diallerEnd({ role, identify: () => ({ ...manager(a), role }) }), acceptorEnd({ admit: () => rejection }))
        .dialler
    t.match(stolen(duplicateError), { error: { code: 'ERR_SKEIN_ALREADY_EXISTS' } })
    t.match(stolen(removed), { error: { code: 'ERR_SKEIN_UNREACHABLE', message: /not authenticated as a manager/ } })
  }
})

t.test('an unexpected node gets no link, but an unexpected manager’s refusal still counts', async (t) => {
  const meant = 'cccccccccccc'
  t.match(runHandshake(diallerEnd({ meant }), acceptorEnd()).dialler, {
    error: { code: 'ERR_SKEIN_UNREACHABLE', message: `there:1 is where ${b} lives now, not ${meant}` },
  })
  t.match(runHandshake(diallerEnd({ meant }), acceptorEnd({ admit: () => removed })).dialler, {
    error: { code: 'ERR_SKEIN_REMOVED' },
  })
  t.match(runHandshake(diallerEnd({ meant: b }), acceptorEnd()).dialler, { type: 'established' })
})

t.test('a manager does not trust an older key of its own node', async (t) => {
  const old = (): Identity => ({ ...manager(a), role: 'worker' })
  const { dialler } = runHandshake(diallerEnd({ identify: old }), acceptorEnd({ admit: () => removed }))
  t.match(dialler, { error: { code: 'ERR_SKEIN_UNREACHABLE' } })
  t.match(runHandshake(diallerEnd({ identify: old }), acceptorEnd()).dialler, {
    error: { code: 'ERR_SKEIN_BAD_CERTIFICATE', detail: { reason: 'wrong-role' } },
  })
})

t.test('a refusal carries a certificate chain, except to unauthenticated peers', async (t) => {
  const chains: (readonly Uint8Array[])[] = []
  const identify = (chain: readonly Uint8Array[]): Identity => {
    chains.push(chain)
    return manager(b)
  }
  runHandshake(diallerEnd({ identify }), acceptorEnd({ admit: () => removed, chain: [Uint8Array.of(7)] }))
  t.same(chains, [[Uint8Array.of(7)]])
  const stranger = runHandshake(diallerEnd({ identify }), acceptorEnd({ identify: reject, chain: [Uint8Array.of(7)] }))
  t.match(stranger.dialler, { error: { code: 'ERR_SKEIN_BAD_CERTIFICATE' } })
  t.equal(chains.length, 1)
})

t.test('a random or corrupted message at any step causes neither an exception nor a wrong identity', async (t) => {
  const { messages } = runHandshake(diallerEnd(), acceptorEnd())
  t.equal(messages, 5)
  const check = ({ dialler, acceptor }: Ends): void => {
    if (dialler?.type === 'established' && dialler.identity.node !== b) throw new Error('the dialler was deceived')
    if (acceptor?.type === 'established' && acceptor.identity.node !== a) throw new Error('the acceptor was deceived')
  }
  await fc.assert(
    fc.property(fc.nat(messages - 1), fc.uint8Array({ maxLength: 5000 }), (which, junk) => {
      const ends = runHandshake(diallerEnd(), acceptorEnd(), (message, index) => (index === which ? junk : message))
      check(ends)
      return ends.dialler?.type === 'failed' || ends.acceptor?.type === 'failed'
    }),
    { numRuns: 1000 },
  )
  await fc.assert(
    fc.property(fc.nat(messages - 1), fc.nat(), fc.integer({ min: 1, max: 255 }), (which, at, flip) => {
      check(
        runHandshake(diallerEnd(), acceptorEnd(), (message, index) => {
          if (index !== which) return message
          const changed = Uint8Array.from(message)
          const position = at % changed.length
          changed[position] = (changed[position] as number) ^ flip
          return changed
        }),
      )
    }),
    { numRuns: 1000 },
  )
})

t.test('an oversized certificate chain is refused before it is verified', async (t) => {
  const checked: unknown[] = []
  const identify = (chain: readonly Uint8Array[]): Identity => {
    checked.push(chain)
    return manager(a)
  }
  for (const chain of [Array.from({ length: 17 }, () => Uint8Array.of(1)), [new Uint8Array(1025)]]) {
    const { acceptor } = runHandshake(diallerEnd({ chain }), acceptorEnd({ identify }))
    t.match(acceptor, { type: 'failed', error: { code: 'ERR_SKEIN_BAD_MESSAGE' } })
  }
  t.equal(checked.length, 0)
})
