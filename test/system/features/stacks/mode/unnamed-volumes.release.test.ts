/** Tests the migration guide's steps for an app that keeps its data in the unnamed volumes of Docker Compose's containers. */
import t from 'tap'
import { realCompose } from '../../../../support/real-compose.js'
import { LabHost } from './lab-host.js'
import { engine, projectOf, quick, timeout } from './one-host.js'

const skip = realCompose === undefined && 'needs Docker Compose'

t.test("the plan's commands bring the data along, with its owner", { timeout, skip }, async (t) => {
  const host = await LabHost.start(engine)
  t.teardown(() => host.peer.end('SIGTERM'))
  await engine.importBusybox('broker:1', { changes: ['VOLUME /data', 'VOLUME /unused'] })
  const broker = { ...quick, image: 'broker:1', init: true, command: 'sleep 9999', volumes: ['/queue'] }
  const { run, inside } = projectOf('move', { broker })
  const write = 'echo kept >/data/a; echo queued >/queue/b; chown -R nobody /data'
  await run(`'${realCompose}' up -d; '${realCompose}' exec -T broker sh -c '${write}'`)
  const commands = (await run('skein stack plan --pull missing')).text.match(/docker cp .*/g) ?? []
  t.strictSame(commands.map((line) => /:(\S+)\/\./.exec(line)?.[1]).sort(), ['/data', '/queue'])
  await run(`'${realCompose}' stop; ${commands.join('; ')}`)
  t.notMatch((await run('skein stack plan --pull missing')).text, 'docker cp')
  await run(`'${realCompose}' down; skein compose up -d`)
  t.equal((await inside('broker', 'cat /data/a /queue/b')).stdout, 'kept\nqueued\n')
  t.equal((await inside('broker', 'stat -c %U /data /data/a')).stdout, 'nobody\nnobody\n')
  await run('skein compose down -v')
})
