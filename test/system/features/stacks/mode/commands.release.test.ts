/**
 * Tests `skein compose run`, `exec`, `cp` and `logs` through the CLI, on a real Docker engine. `enterLab` reruns the file in a
 * sandbox of Linux namespaces, and `upInLab` starts `skein up` there.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { shellOf } from '../../../../support/compose.js'
import { importImage, postgresImage, withoutPostgres } from '../../../../support/databases.js'
import { enterLab, eventually } from '../../../../support/engine.js'
import { cliMain, containersOf } from '../../../../support/engine-cli.js'
import { upInLab } from '../../../../support/lab-peer.js'

const lab = await enterLab()
const timeout = 900_000
t.setTimeout(timeout)
const engine = await lab.startEngine()
await engine.importBusybox()
await engine.importBusybox('wrapped:latest', { changes: ['ENTRYPOINT ["echo", "entry"]', 'CMD ["image"]'] })
const peer = await upInLab(engine, 'h1')
t.teardown(() => peer.end('SIGTERM'))
const peerDir = `${engine.dir}/h1`
const shell = shellOf(engine.socket, peerDir)
const idle = { image: 'busybox', command: 'sleep 9999', stop_grace_period: '0s', deploy: { update_config: { monitor: '0s' } } }
/** Runs the CLI under another hostname, as if on a different machine from the node. */
const onLaptop = `unshare --uts sh -c 'hostname laptop; exec "$@"' sh ${process.execPath} ${cliMain}`

/**
 * Creates a project directory. `out` runs a shell line there, and returns its stdout or rejects. `attempt` returns the outcome
 * even if the line fails.
 */
function project(name: string, services: object, more = {}) {
  const dir = lab.dir()
  const write = (now: object) =>
    writeFileSync(join(dir, 'compose.yaml'), JSON.stringify({ name, 'x-skein-mode': 'compose', services: now, ...more }))
  write(services)
  const attempt = (line: string) => shell.attempt(dir, `exec </dev/null; ${line}`)
  const out = async (line: string) => (await shell.run(dir, `exec </dev/null; set -e; ${line}`)).stdout
  const start = (line: string) => spawn('sh', ['-c', line], { cwd: dir, env: { ...process.env, SKEIN_DIR: peerDir } })
  return { dir, write, attempt, out, start }
}

const skein = `${process.execPath} ${cliMain}`

t.test('run works before the first deploy, and passes bytes and exit codes exactly', { timeout }, async (t) => {
  const services = {
    app: { ...idle, volumes: ['data:/data'], secrets: ['key'], ports: ['8099:80'], environment: { A: 'file' } },
    tool: { image: 'wrapped', command: 'service', profiles: ['tools'] },
  }
  const more = { volumes: { data: {}, spare: { name: 'kept-apart' } }, secrets: { key: { file: 'key' } } }
  const { dir, attempt, out } = project('first', services, more)
  await out('printf secret >key; head -c 5000000 /dev/urandom >random')
  t.equal(await out(`skein compose run --rm app sh -c 'cat /run/secrets/key | tee /data/seen'`), 'secret')
  await out('skein compose run --rm -T app cat <random >back; cmp random back')
  const failed = await attempt(`skein compose run app sh -c 'printf out; printf err >&2; exit 7'`)
  t.match(failed, { code: 7, stdout: /^out$/, stderr: /err/ })
  t.match(await attempt('skein compose run app nothing'), { code: 1, stderr: /not found/ })
  t.equal(
    await out(`B=shell skein compose run -e A=flag -e B -u nobody -w /tmp app sh -c 'echo $A $B $(id -un) $PWD'`),
    'flag shell nobody /tmp\n',
  )
  t.equal(await out('skein compose run tool'), 'entry service\n')
  t.equal(await out('skein compose run tool -n given'), 'entry -n given\n')
  t.equal(await out('skein compose run --entrypoint "echo other" tool'), 'other\n')
  t.equal(await out('skein compose run --entrypoint "" tool echo bare'), 'bare\n')

  await out('skein compose run -v ./made:/x -v spare:/y app cp /data/seen /x/; skein compose run -v spare:/y app touch /y/a')
  t.equal(await out('cat made/seen'), 'secret')
  t.ok(await engine.docker.getVolume('kept-apart').inspect())
  for (const source of ['./other', '$PWD/other'])
    t.match(await attempt(`${onLaptop} compose run -v ${source}:/x app true`), { code: 1, stderr: /is a path of this machine/ })
  t.notOk(existsSync(join(dir, 'other')))
  t.equal(await out('skein service ls -q'), '', 'no job and no service is left')

  await out('skein deploy --yes')
  t.equal(await out('skein compose exec app cat /data/seen'), 'secret', 'the service mounts the same volume')
  t.equal(
    await out('skein compose run app echo beside'),
    'beside\n',
    'run does not conflict with the published port of the service',
  )
  t.equal(
    await out(`echo in | skein compose exec -it -e A=flag -u nobody -w /tmp app sh -c 'echo $(cat) $A $(id -un) $PWD'`),
    'in flag nobody /tmp\n',
  )
  t.equal(await out(`skein task exec -e A=flag -w /tmp first_app sh -c 'echo $A $PWD'`), 'flag /tmp\n')
  t.equal((await attempt(`skein compose exec app sh -c 'exit 9'`)).code, 9)
  t.match(await attempt('skein compose exec --index 2 app true'), { code: 1, stderr: /no running replica 2/ })
})

t.test('a prompt works on a terminal, and interrupted input is not treated as complete', { timeout }, async (t) => {
  const { dir, out, start } = project('typed', { app: { ...idle, volumes: ['./out:/out'] } })
  writeFileSync(
    join(dir, 'ask'),
    `stty rows 30 cols 90; ${skein} compose run app sh -c 'read -p Name: x; stty size; echo hello $x; exit 3'`,
  )
  const terminal = start(`script -qec 'sh ask' /dev/null`)
  const ended = once(terminal, 'close')
  let output = ''
  terminal.stdout.on('data', (data) => (output += data))
  await eventually('the prompt', () => output.includes('Name:'))
  terminal.stdin.write('Ada\r')
  t.equal((await ended)[0], 3)
  t.match(output, /30 90.*hello Ada/s)

  for (const signal of ['SIGKILL', 'SIGINT'] as const) {
    const upload = start(`exec ${skein} compose run -T app sh -c 'cat; touch /out/whole'`)
    upload.stdin.write('half')
    await once(upload.stdout, 'data')
    upload.kill(signal)
    await eventually('the container is gone', async () =>
      (await engine.docker.listContainers({ all: true })).every(({ Names }) => !Names.join().includes('typed_app')),
    )
    t.equal(await out('ls out'), '', signal)
  }
})

t.test('a dump is restored through run and through exec', { timeout, skip: withoutPostgres }, async (t) => {
  await importImage([engine], 'postgres', postgresImage())
  const healthcheck = { test: ['CMD', 'psql', '-h', '127.0.0.1', '-U', 'postgres', '-c', ''], interval: '500ms', retries: 200 }
  const db = { image: 'postgres', environment: { POSTGRES_PASSWORD: 'secret', PGPASSWORD: 'secret' }, healthcheck }
  const client = {
    image: 'postgres',
    environment: { PGPASSWORD: 'secret' },
    depends_on: { db: { condition: 'service_healthy' } },
  }
  const { write, attempt, out } = project('pg', { db, client })
  const psql = 'psql -q -U postgres -v ON_ERROR_STOP=1'
  t.not((await attempt(`skein compose run --no-deps client ${psql} -h db -c ''`)).code, 0)
  t.strictSame(await containersOf(engine, 'pg_db'), [])
  const fill = 'create table rows as select n, md5(n::text) from generate_series(1, 100000) n'
  await out(`skein compose run --rm client ${psql} -h db -c '${fill}'`)
  const running = await containersOf(engine, 'pg_db')
  write({ db: { ...db, environment: { ...db.environment, EDITED: '1' } }, client })
  await out('skein compose exec -T db pg_dump -U postgres >dump.sql')
  for (const restore of [`run --rm -T client ${psql} -h db`, `exec -T db ${psql}`]) {
    await out(`skein compose exec db ${psql} -c 'drop table rows'; skein compose ${restore} <dump.sql`)
    t.equal(await out(`skein compose exec db ${psql} -Atc 'select count(distinct md5) from rows'`), '100000\n', restore)
  }
  t.strictSame(await containersOf(engine, 'pg_db'), running, 'a running dependency is not updated')
})

t.test('a dependency that fails ends the run', { timeout }, async (t) => {
  const app = { ...idle, depends_on: { migrate: { condition: 'service_completed_successfully' } } }
  const { attempt } = project('broken', { migrate: { image: 'busybox', command: 'false' }, app })
  for (const round of ['deployed by the run', 'deployed before'])
    t.match(await attempt('skein compose run app echo ran'), { code: /^[1-9]/, stdout: /^$/, stderr: /migrate/ }, round)
})

t.test('cp follows the rules of docker cp', { timeout }, async (t) => {
  const app = { ...idle, volumes: ['data:/data', './ro:/ro:ro'], tmpfs: ['/mem'] }
  const { attempt, out } = project(
    'copy',
    { app, two: { ...idle, deploy: { ...idle.deploy, replicas: 2 } } },
    { volumes: { data: {} } },
  )
  await out(`mkdir -p ro src/sub; echo a >src/a; echo b >'src/sub/ü b'; chmod 751 src/a; ln -s a src/link; skein deploy --yes`)
  const inside = (line: string) => out(`skein compose exec app sh -c '${line}'`)
  t.equal((await attempt('skein compose cp src app:/data/new')).text, '')
  await out('for to in /data/new /data; do skein compose cp src app:$to; done; skein compose cp src/. app:data')
  await out('skein compose cp src/a app:/data/renamed; skein compose cp -L src/link app:/data/followed')
  t.equal(
    await inside('cd /data; echo *; echo new/*; stat -c %a a; readlink link; cat followed sub/*; ln a hard'),
    'a followed link new renamed src sub\nnew/a new/link new/src new/sub\n751\na\na\nb\n',
  )
  await out('skein compose cp app:/data/src back; diff -r --no-dereference src back')
  await out(
    'mkdir in; skein compose cp app:/data/src in; skein compose cp app:/data/. in; skein task cp -L copy_app:/data/link file',
  )
  t.equal(
    await out('echo in/*; stat -c "%a %h" in/a; cat file'),
    'in/a in/followed in/hard in/link in/new in/renamed in/src in/sub\n751 2\na\n',
  )
  t.equal(await out('skein compose cp app:/data/sub - | tar xO'), 'b\n')
  await out('tar c src/a | skein compose cp - app:/data/sub')
  t.equal(await inside('cat /data/sub/src/a'), 'a\n')
  t.match(await attempt('skein compose cp src/a app:/tmp'), { code: 0, stderr: /\/tmp\/a is not in a volume/ })
  await out('skein compose cp --index 2 src/a two:/; skein task cp copy_two.2:/a second')

  const rejections = {
    'skein compose cp app:/data/none x': /does not exist/,
    'skein compose cp none app:/data': /does not exist/,
    'skein compose cp src/a app:/data/none/': /not a directory/,
    'skein compose cp src/a app:/data/none/a': /not a directory/,
    'skein compose cp app:/data/a none/a': /does not exist/,
    'skein compose cp src app:/data/a': /cannot copy a directory/,
    'skein compose cp src/a app:/ro': /read-only/,
    'skein compose cp src/a app:/mem': /in memory/,
    'skein compose cp src/a two:/tmp': /--index/,
    'skein compose cp two:/a x --index 1': /does not exist/,
    'tar c src/a | head -c 1024 | skein compose cp - app:/data': /ends too early/,
    'tar cP --transform s,src,.., src/a | skein compose cp - app:/data': /leads outside/,
  }
  for (const [line, stderr] of Object.entries(rejections)) t.match(await attempt(line), { code: /^[12]$/, stderr }, line)
  t.match(await out('skein audit'), /copy from \/data\/sub/)
})

t.test('logs merges the services, with the output of a pre-deploy command', { timeout }, async (t) => {
  const talks = (text: string) => ({ ...idle, command: ['sh', '-c', `echo old; echo ${text} >&2; exec sleep 9999`] })
  const web = { ...talks('serving'), 'x-skein-pre-deploy': { command: ['echo', 'migrated'] } }
  const { out, start } = project('talk', { web, db: talks('ready') })
  await out('skein deploy --yes')
  t.match(await out('skein compose logs web'), /^web.pre-deploy@h1 \| migrated\n(web.1@h1 \| (old|serving)\n){2}$/)
  t.match(await out('skein compose logs --no-log-prefix --no-color --timestamps --tail 1 db'), /^\d{4}-\S+ (old|ready)\n$/)
  t.equal(await out('skein stack logs talk --since 2100-01-01'), '')
  const follower = start(`exec ${skein} compose logs -f --tail=all`)
  let output = ''
  follower.stdout.on('data', (data) => (output += data))
  await eventually('the lines', () => ['migrated', 'serving', 'ready'].every((word) => output.includes(word)))
  follower.kill('SIGINT')
  t.equal((await once(follower, 'close'))[0], 130)
})
