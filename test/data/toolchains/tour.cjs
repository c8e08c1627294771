// Uses each part of skein that is a file or a package of its own. The caller loads skein, in the way of its toolchain.
const { mkdtempSync, rmSync } = require('node:fs')
const { tmpdir } = require('node:os')

const server = "require('http').createServer((_, response) => response.end('hello')).listen(process.env.PORT)"

exports.tour = async ({ createPeer, createQueue }, thread) => {
  const [dir, httpPort, warnings] = [mkdtempSync(`${tmpdir()}/skein-tour-`), Number(process.env.TOUR_PORT), []]
  const warn = (_, words) => warnings.push(words)
  const logger = { debug() {}, info() {}, warn, error: warn }
  const local = { listen: '127.0.0.1:0' }
  const peer = await createPeer({ ...local, dir, thread, logger, httpPort, publishAddress: '127.0.0.1', dashboard: local })
  try {
    const queue = createQueue(peer, 'double')
    queue.work(({ data }) => 2 * data.n)
    const result = await (await queue.add({ n: 21 })).result()

    const pages = []
    for (const path of ['/', '/graphs.js', '/terminal.js']) {
      const response = await fetch(new URL(path, peer.dashboard.url))
      await response.arrayBuffer()
      pages.push(response.status)
    }

    await peer.secrets.create({ name: 'users', data: 'ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=' })
    const routes = [{ host: 'localhost', basicAuth: { secret: 'users' } }]
    const task = { command: [process.execPath, '-e', server] }
    await peer.services.create({ name: 'web', task, routes, update: { monitorMs: 100 } }, { wait: true })
    const site = await awaitSite(`http://localhost:${httpPort}`)
    return { result, pages, site, bundled: warnings.filter((words) => words.includes('bundled')) }
  } finally {
    await peer.stop()
    rmSync(dir, { recursive: true })
  }
}

exports.expected = { result: 42, pages: [200, 200, 200], site: 'hello', bundled: [] }

/** The proxy starts in the background. */
async function awaitSite(url) {
  const headers = { authorization: `Basic ${btoa('ann:password')}`, connection: 'close' }
  for (const end = Date.now() + 30_000; ; await new Promise((resolve) => setTimeout(resolve, 100))) {
    const text = await fetch(url, { headers }).then((response) => response.text(), String)
    if (text === 'hello' || Date.now() > end) return text
  }
}
