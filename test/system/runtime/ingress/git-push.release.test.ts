/** Tests large uploads to a backend that reads them late: the real git client pushes through an HTTPS route of skein's proxy. */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { freshDir, startPeer } from '../../../support/cluster.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { deploy } from '../../../support/reach.js'
import { selfSigned } from '../../../support/self-signed.js'

t.setTimeout(300_000)

/** A minimal git server. It delays reading the request body, as a server does that first checks a password. */
const gitServer = `
require('http').createServer((request, response) => {
  const isList = request.method === 'GET'
  response.setHeader('Content-Type', 'application/x-git-receive-pack-' + (isList ? 'advertisement' : 'result'))
  if (isList) response.write('001f# service=git-receive-pack\\n0000')
  const flags = isList ? ['--advertise-refs'] : []
  const git = require('child_process').spawn('git', ['receive-pack', '--stateless-rpc', ...flags, process.argv[1]])
  setTimeout(() => request.pipe(git.stdin.on('error', () => {})), 100)
  git.stdout.pipe(response)
}).listen(process.env.PORT, '127.0.0.1')`

t.test('a push completes even if the flow-control window is full when its last bytes are sent', async (t) => {
  const [dir, httpsPort] = [freshDir(t), await freePort()]
  const settings = ['user.name=a', 'user.email=a@example.com', 'http.sslVerify=false'].flatMap((each) => ['-c', each])
  const o = { cwd: dir, env: { PATH: process.env.PATH, HOME: dir }, timeout: 60_000 }
  const git = async (...args: string[]) => (await promisify(execFile)('git', [...settings, ...args], o)).stdout
  await git('init', '--bare', 'bare')
  const peer = await startPeer(t, { httpPort: 0, httpsPort, publishAddress: '127.0.0.1' })
  await peer.secrets.create({ name: 'pem', data: selfSigned('IP:127.0.0.1') })
  const task = { command: [process.execPath, '-e', gitServer, join(dir, 'bare')] }
  await deploy(peer, { name: 'git', task, routes: [{ host: '127.0.0.1', tls: { secret: 'pem' } }], update: { monitorMs: 0 } })
  for (let round = 0; round < 10; round++) {
    const work = `work-${round}`
    await git('init', work)
    await writeFile(join(dir, work, 'file'), randomBytes(3 * 1024 * 1024))
    await git('-C', work, 'add', 'file')
    await git('-C', work, 'commit', '-m', 'Add a file')
    const push = (...flags: string[]) =>
      git('-C', work, 'push', ...flags, `https://127.0.0.1:${httpsPort}/`, `HEAD:refs/heads/${work}`)
    if (round === 0)
      await eventually('the route answers', () =>
        push('--dry-run').then(
          () => true,
          () => false,
        ),
      )
    await push()
    t.equal(await git('-C', 'bare', 'rev-parse', work), await git('-C', work, 'rev-parse', 'HEAD'))
  }
})
