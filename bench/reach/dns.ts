/** DNS answers per second. The server is the proxy's, in a process of its own, without a bridge or an engine in front of it. */
import { fork } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import packet from 'dns-packet'
import { atLeast, informationalRow, median, type Row } from '../report.js'
import type { Settings } from './cluster.js'

const queries = Array.from({ length: 200 }, (_, id) => packet.encode({ id, questions: [{ type: 'A', name: `web${id}` }] }))
const inFlight = 64

export async function dns({ runs }: Settings): Promise<readonly Row[]> {
  const child = fork(new URL('./dns-node.js', import.meta.url), [String(queries.length)])
  try {
    const [ports] = await once(child, 'message', { signal: AbortSignal.timeout(30_000) })
    const [answers, echoes]: [number[], number[]] = [[], []]
    // The first run warms up.
    for (let run = 0; run <= runs; run++) {
      answers.push(await perSecond(ports.dns, (reply) => reply.readUInt16BE(6) === 1))
      echoes.push(await perSecond(ports.echo, () => true))
    }
    const [skein, rival] = [median(answers.slice(1)), median(echoes.slice(1))]
    return [
      atLeast('DNS answers per second and node, on loopback', skein, 20_000, '/s'),
      informationalRow('DNS answers per second, beside a bare Node UDP echo', skein, rival, 'more'),
    ]
  } finally {
    child.kill()
  }
}

async function perSecond(port: number, isRight: (reply: Buffer) => boolean): Promise<number> {
  const socket = createSocket('udp4')
  socket.connect(port, '127.0.0.1')
  await once(socket, 'connect')
  let [sent, right] = [0, 0]
  const send = (): void => socket.send(queries[sent++ % queries.length] as Buffer)
  socket.on('message', (reply) => {
    if (isRight(reply)) right++
    send()
  })
  const beganMs = performance.now()
  while (sent < inFlight) send()
  await sleep(1_000)
  socket.close()
  return Math.round((right * 1_000) / (performance.now() - beganMs))
}
