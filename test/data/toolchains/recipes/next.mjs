import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createPeer } from 'skein'

const peer = await createPeer()
const env = { ...process.env, PORT: process.env.TOUR_PORT, SKEIN_JOIN: await peer.invite('worker') }
const server = spawn('node_modules/.bin/next', ['start', '--hostname', '127.0.0.1'], { env, stdio: ['ignore', 'pipe', 'inherit'] })
try {
  await once(server.stdout, 'data') // it prints its address when it listens
  const visit = async () => (await fetch(`http://127.0.0.1:${env.PORT}/visits`, { method: 'POST' })).text()
  console.log(await visit(), await visit())
} finally {
  server.kill('SIGKILL')
  await peer.stop()
}
