/**
 * The conformance suite for transports, which carry messages between peers over authenticated connections. A connection's
 * `binding` is its channel binding: bytes that both ends share and that differ for each connection. `evidence` classifies how a
 * connection ended or failed, such as `closed`, `reset` or `refused`.
 */

import { isSkeinError } from '../../base/errors.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import { type Connection, type ConnectionEnd, evidenceOf, type Transport } from '../../overlay/transport/index.js'
import { bindingBytes, type Credentials, readCertificate } from '../../protocol/security/index.js'
import { type SuiteRunner, type SuiteTest, suiteTestOf } from './suite-test.js'
import { TestAuthority } from './test-authority.js'

/** Tells `testTransport` how to make both ends of your implementation. */
export interface TransportSuite {
  /** Appears in the names of the tests. */
  readonly name: string
  /** Creates two ends of a fresh network. `listenAddress` is an address of `server`, with port 0. */
  open(): Promise<{ readonly client: Transport; readonly server: Transport; readonly listenAddress: string }>
}

const neverAborted = new AbortController().signal

/** What every Transport must do. */
export async function testTransport(runner: SuiteTest | SuiteRunner, suite: TransportSuite): Promise<void> {
  warnOfUnknownOptions('testTransport', suite, ['name', 'open'])
  const { name, open } = suite
  const t = suiteTestOf(runner)
  const check = (title: string, body: (t: SuiteTest, pair: Pair) => Promise<void>): PromiseLike<unknown> =>
    t.test(`${name}: ${title}`, async (t) => {
      const { client, server, listenAddress } = await open()
      const pair = await connect(client, server, listenAddress)
      try {
        await body(t, pair)
      } finally {
        pair.dialled.connection.destroy()
        pair.accepted.connection.destroy()
        await pair.listener.close()
      }
    })

  await check('messages arrive whole, in order, both ways, empty ones and large ones too', async (t, { dialled, accepted }) => {
    const sizes = [0, 1, 60_000, 3, 0, 65_000]
    for (const size of sizes) dialled.connection.send(filled(size))
    for (const size of sizes) accepted.connection.send(filled(size))
    for (const end of [accepted, dialled]) {
      const arrived = await end.take(sizes.length)
      t.equal(arrived.map((message) => message.length).join(), sizes.join())
      t.ok(arrived.every((message) => message.every((byte) => byte === message.length % 251)))
    }
  })

  await check('what was sent before the other end listened is not lost', async (t, pair) => {
    const { client, listener } = pair
    const early = await client.dial(listener.address, pair.credentials, neverAborted)
    const late = await pair.nextAccepted()
    early.send(filled(7))
    early.send(filled(8))
    const user = new Recorder(early)
    await pair.roundTrip()
    const other = new Recorder(late)
    t.equal((await other.take(2)).map((message) => message.length).join(), '7,8')
    early.destroy()
    await Promise.all([other.ended, user.ended])
  })

  await check(
    'a graceful close arrives after all sent messages, with its reason, as `closed` at both ends',
    async (t, { dialled, accepted }) => {
      dialled.connection.send(filled(5))
      dialled.connection.close('had enough')
      t.equal((await accepted.take(1))[0]?.length, 5)
      const end = await accepted.ended
      t.equal(`${end.evidence}: ${end.reason}`, 'closed: had enough')
      t.equal((await dialled.ended).evidence, 'closed')
    },
  )

  await check('each end knows the certificate of the other, and both share a binding', async (t, { dialled, accepted }) => {
    t.equal(idOf(dialled.connection), 'acceptingone')
    t.equal(idOf(accepted.connection), 'diallingnode')
    const [one, other] = [dialled.connection.binding, accepted.connection.binding]
    t.equal(Buffer.from(one).toString('hex'), Buffer.from(other).toString('hex'))
    t.equal(one.length, bindingBytes)
  })

  await check('each connection has its own binding', async (t, pair) => {
    const another = await pair.client.dial(pair.listener.address, pair.credentials, neverAborted)
    t.ok(Buffer.compare(another.binding, pair.dialled.connection.binding) !== 0)
    const late = await pair.nextAccepted()
    another.destroy()
    late.destroy()
  })

  await check('a client without a certificate is accepted and presents none', async (t, pair) => {
    const newcomer = await pair.client.dial(pair.listener.address, pair.authority.newcomer(), neverAborted)
    const late = await pair.nextAccepted()
    t.equal(late.certificate, undefined)
    t.equal(idOf(newcomer), 'acceptingone')
    newcomer.destroy()
    late.destroy()
  })

  await check(
    'a client that asks for another cluster’s name is refused with ERR_SKEIN_OTHER_CLUSTER',
    async (t, { client, listener }) => {
      const other = (await TestAuthority.make('otherother00')).credentials('manager', 'otherothernd')
      const error = await client.dial(listener.address, other, neverAborted).then(
        () => undefined,
        (cause: unknown) => cause,
      )
      t.ok(isSkeinError(error, 'ERR_SKEIN_OTHER_CLUSTER'))
    },
  )

  await check('an abrupt close is `reset` at the other end', async (t, { dialled, accepted }) => {
    accepted.connection.destroy()
    t.equal((await dialled.ended).evidence, 'reset')
  })

  await check('sending after the end does nothing', async (t, { dialled, accepted }) => {
    dialled.connection.close('over')
    await Promise.all([dialled.ended, accepted.ended])
    dialled.connection.send(filled(1))
    accepted.connection.send(filled(1))
    t.equal(dialled.count + accepted.count, 0)
  })

  await check(
    'sent bytes count as buffered until the connection reports that it has drained',
    async (t, { dialled, accepted }) => {
      dialled.connection.send(filled(50_000))
      await accepted.take(1)
      await dialled.drained()
      t.equal(dialled.connection.bufferedBytes, 0)
    },
  )

  await check('a closed listener refuses connections', async (t, { client, listener, dialled, accepted, credentials }) => {
    const { address } = listener
    const closed = listener.close()
    dialled.connection.destroy()
    await accepted.ended
    await closed
    const error = await client.dial(address, credentials, neverAborted).then(
      () => undefined,
      (cause: unknown) => cause,
    )
    t.ok(isSkeinError(error, 'ERR_SKEIN_UNREACHABLE'))
    t.equal(evidenceOf(error), 'refused')
  })

  await check('an address in use is refused with ERR_SKEIN_PORT_IN_USE', async (t, { server, listener, credentials }) => {
    const error = await server
      .listen(listener.address, credentials, () => undefined)
      .then(
        () => undefined,
        (cause: unknown) => cause,
      )
    t.ok(isSkeinError(error, 'ERR_SKEIN_PORT_IN_USE'))
  })

  await check('an aborted dial rejects with ERR_SKEIN_ABORTED', async (t, { client, listener, credentials }) => {
    const error = await client.dial(listener.address, credentials, AbortSignal.abort()).then(
      () => undefined,
      (cause: unknown) => cause,
    )
    t.ok(isSkeinError(error, 'ERR_SKEIN_ABORTED'))
  })
}

interface Pair {
  readonly client: Transport
  readonly server: Transport
  readonly listener: Awaited<ReturnType<Transport['listen']>>
  readonly dialled: Recorder
  readonly accepted: Recorder
  /** The credentials of the dialling end. */
  readonly credentials: Credentials
  readonly authority: TestAuthority
  nextAccepted(): Promise<Connection>
  /** Sends one message each way, so that all earlier messages have arrived. */
  roundTrip(): Promise<void>
}

async function connect(client: Transport, server: Transport, listenAddress: string): Promise<Pair> {
  let next = Promise.withResolvers<Connection>()
  const authority = await TestAuthority.make()
  const credentials = authority.credentials('worker', 'diallingnode')
  const accepting = authority.credentials('manager', 'acceptingone')
  const listener = await server.listen(listenAddress, accepting, (connection) => next.resolve(connection))
  const nextAccepted = async (): Promise<Connection> => {
    const connection = await next.promise
    next = Promise.withResolvers()
    return connection
  }
  const dialled = new Recorder(await client.dial(listener.address, credentials, neverAborted))
  const accepted = new Recorder(await nextAccepted())
  const roundTrip = async (): Promise<void> => {
    dialled.connection.send(filled(1))
    await accepted.take(1)
    accepted.connection.send(filled(1))
    await dialled.take(1)
  }
  return { client, server, listener, dialled, accepted, credentials, authority, nextAccepted, roundTrip }
}

/** Records a connection's events. */
class Recorder {
  readonly connection: Connection
  readonly ended: Promise<ConnectionEnd>
  readonly #messages: Uint8Array[] = []
  #onMessage: (() => void) | undefined
  #onDrained: (() => void) | undefined

  constructor(connection: Connection) {
    this.connection = connection
    const end = Promise.withResolvers<ConnectionEnd>()
    this.ended = end.promise
    connection.open({
      message: (bytes) => {
        this.#messages.push(bytes)
        this.#onMessage?.()
      },
      drained: () => this.#onDrained?.(),
      closed: (ended) => end.resolve(ended),
    })
  }

  get count(): number {
    return this.#messages.length
  }

  async take(count: number): Promise<Uint8Array[]> {
    while (this.#messages.length < count) {
      await new Promise<void>((resolve) => {
        this.#onMessage = resolve
      })
    }
    return this.#messages.splice(0, count)
  }

  async drained(): Promise<void> {
    while (this.connection.bufferedBytes > 0) {
      await new Promise<void>((resolve) => {
        this.#onDrained = resolve
      })
    }
  }
}

function idOf({ certificate }: Connection): string | undefined {
  return certificate && readCertificate(certificate).subject.name
}

function filled(size: number): Uint8Array {
  return new Uint8Array(size).fill(size % 251)
}
