import { createPeer } from 'skein'

const peer = await createPeer()
const backup = () => {}
// recipe cron: skein/node-cron
const { version } = await peer.duties.list()
await new Promise((resolve) => cron.schedule('* * * * * *', resolve, { name: 'soon', distributed: true }))
const tasks = [...cron.getTasks().values()]
console.log(tasks.map(({ name }) => name).join(), (await peer.duties.list()).version > version)
for (const task of tasks) await task.destroy()
await peer.stop()
