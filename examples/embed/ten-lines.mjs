// A peer inside your own process: it starts a one-node cluster in memory, runs a service, and stops everything it started.
import { createPeer } from 'skein'

const peer = await createPeer()
const code = 'console.log("hello from", process.env.SKEIN_TASK); setInterval(() => {}, 1000)'
const spec = { name: 'hello', task: { command: ['node', '-e', code] }, mode: { replicas: 2 } }
const { running, desired } = await peer.services.create(spec, { wait: true })
console.log(`${running} of ${desired} running`)
for (const task of (await peer.tasks.list({ service: 'hello' })).items)
  console.log(`${task.name} is ${task.observed} on ${task.nodeName}`)
await peer.stop()
