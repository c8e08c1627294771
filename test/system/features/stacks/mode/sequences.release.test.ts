/**
 * Tests that the same commands give the same exit codes, containers, images and data under `skein compose` and Docker Compose
 * (the twins). `shopOf` creates a project whose services db, web and worker log each start in /data. `project.steps` runs each
 * step under both tools, and fails at the first difference. A command may fail, if it does so under both.
 *
 * A step is a shell line in which `compose` is either tool, such a line with its expected stdout, an outage (a restart of skein,
 * the engine or the host), or a change to the project. `changes.db` and `changes.web` push a new image, whose file /edition
 * identifies it. The first images are `db1` and `web2`, and a test's first change has the number 5.
 */
import t from 'tap'
import { importImage, postgresImage, withoutPostgres } from '../../../../support/databases.js'
import { editSecrets, prune, pruneNetworks, shopOf, shopWithSite, timeout, twins } from './shop.js'

const { registry, publisher, push, outages } = twins

/** A step that follows the log of web until its start shows, signals the command, and prints how many starts it has shown. */
function untilLogged(command: string, signal: 'INT' | 'TERM'): string {
  // `timeout` passes the signal on to the command's whole process group, as a terminal does.
  const follow = `out=$(mktemp); timeout 120 bash -c "${command}" >$out & follower=$!`
  const wait = 'while ! grep -q web2 $out && kill -0 $follower; do sleep 0.1; done'
  return `${follow}; ${wait}; kill -${signal} $follower; wait; grep -c web2 $out; rm $out`
}

t.test('a container lasts until it is recreated or pruned', { timeout }, async (t) => {
  const { project } = await shopWithSite(t, 'reuse')
  await project.steps([
    'compose up -d',
    'compose restart',
    'crash web',
    editSecrets,
    ...Object.values(outages),
    'compose stop',
    pruneNetworks,
    'compose start',
    ['compose exec -T web wget -qO- site:8080/edition', 'base'],
    'compose stop db worker',
    'compose up -d --force-recreate db',
    prune,
  ])
})

t.test('stop, pull, up', { timeout }, async (t) => {
  const { project, changes } = await shopOf(t, 'upgrade')
  await project.steps([
    'compose up -d',
    changes.db,
    changes.setting,
    'compose up -d',
    ['compose exec -T db cat /edition', 'db1'],
    'compose stop',
    'compose pull',
    'compose up -d --wait',
    ['compose exec -T db cat /edition', 'db5'],
  ])
})

t.test('down, up, rollback', { timeout }, async (t) => {
  const { project, changes, files } = await shopOf(t, 'back')
  const without = { ...files, services: { db: files.services.db, web: { ...files.services.web, volumes: ['data:/data'] } } }
  project.write({ 'compose.yaml': without, 'next.yaml': { services: { web: { image: `${registry}/base` } } } })
  await project.steps([
    'compose up -d',
    changes.db,
    'compose down',
    'compose -f compose.yaml -f next.yaml up -d',
    ['compose exec -T web cat /edition', 'base'],
    // Compose goes back by deploying the earlier file.
    'if type skein >/dev/null; then skein stack rollback back; else compose up -d; fi',
    ['compose exec -T web cat /edition; compose exec -T db cat /edition', 'web2db1'],
  ])
})

t.test('run before the first up', { timeout }, async (t) => {
  const { project, changes } = await shopOf(t, 'setup')
  await project.steps([
    ["compose run --rm --no-deps web sh -c 'echo seeded >/data/seed.log; exit 7'", ''],
    ["echo answer | compose run --rm -T web sh -c 'read x; echo $x; cat /data/seed.log'", 'answer\nseeded\n'],
    ['compose run --rm --entrypoint cat tool /edition', 'web2'],
    ['mkdir out; compose run --rm -v "$PWD/out:/out" -e A=b -u 0 -w /out db sh -c \'echo $A >file\'; cat out/file', 'b\n'],
    changes.web,
    'compose up -d',
    ['compose exec -T web cat /edition', 'web2'],
  ])
})

t.test('a dump of PostgreSQL is restored into new volumes', { timeout, skip: withoutPostgres }, async (t) => {
  await importImage([publisher], `${registry}/postgres`, postgresImage())
  await push(`${registry}/postgres`)
  const { project, files } = await shopOf(t, 'dump')
  const healthcheck = { test: 'pg_isready -h 127.0.0.1 -U postgres', interval: '1s', retries: 120 }
  const environment = { POSTGRES_PASSWORD: 'secret', PGPASSWORD: 'secret', PGUSER: 'postgres' }
  const db = { image: `${registry}/postgres`, environment, healthcheck, volumes: ['pg:/var/lib/postgresql/data'] }
  const web = { ...files.services.web, depends_on: { db: { condition: 'service_healthy' } } }
  const client = { image: db.image, depends_on: web.depends_on, profiles: ['tools'] }
  project.write({ 'compose.yaml': { services: { db, web, client }, volumes: { data: {}, pg: {} } } })
  const count = ["compose exec -T db psql -Atc 'select count(*), sum(n) from orders'", '50000|1250025000\n'] as const
  await project.steps([
    'compose up -d',
    "compose exec db psql -c 'create table orders as select generate_series(1, 50000) as n'",
    'compose exec -T db pg_dump -Fc >dump && compose exec -T db pg_dump | gzip >dump.gz',
    'compose down -v',
    'compose up -d --wait db',
    // The query alone, which must fail alike under both tools, because the table is gone.
    count[0],
    'compose exec -T db pg_restore -d postgres <dump',
    count,
    'compose down --volumes',
    'compose up -d --wait db',
    'gunzip <dump.gz | compose run --rm -T db psql -h db -v ON_ERROR_STOP=1',
    'compose stop',
    ["compose run --rm -T -e PGPASSWORD=secret client psql -h db -U postgres -Atc 'select count(*) from orders'", '50000\n'],
    'compose up -d',
    count,
  ])
})

t.test('data is reset by hand, and containers that have exited are started', { timeout }, async (t) => {
  const { project, changes, files } = await shopOf(t, 'reset')
  const db = { ...files.services.db, volumes: ['./db:/data', 'data:/named'], restart: 'no' }
  project.write({ 'compose.yaml': { ...files, services: { db, web: files.services.web } } })
  const starts = (count: number) => ['sleep 2; wc -l <db/db.log', `${count}\n`] as const
  await project.steps([
    'compose up -d',
    'compose down && mv db old && mkdir db && compose up -d',
    starts(1),
    'compose stop && rm -r db && compose up -d',
    starts(1),
    'compose down -v && rm -r db && compose up -d',
    'compose exec db kill 1 || true',
    'compose start db',
    starts(2),
    'compose stop',
    changes.db,
    'compose pull',
    'compose run --rm web true',
    ['compose exec -T db cat /edition', 'db5'],
  ])
})

t.test("the other subcommands and flags that apps' install instructions use", { timeout }, async (t) => {
  const { project, changes, files } = await shopOf(t, 'census')
  const { worker: _, ...fewer } = files.services
  project.write({ 'fewer.yaml': { ...files, services: fewer } })
  await project.steps([
    'compose version',
    'compose down',
    'compose config >/dev/null',
    'compose up -d',
    ['compose ls | grep -c census', '1\n'],
    ['compose ps --services | sort', 'db\nweb\nworker\n'],
    ['compose ps | wc -l; compose -p census ps db | wc -l', '4\n2\n'],
    ["compose exec -u nobody -e A=b -w /tmp web sh -c 'echo $(id -u) $A $PWD; exit 3'", '65534 b /tmp\n'],
    ['compose logs db | grep -c db1; compose logs --tail 1 --timestamps | wc -l', '1\n3\n'],
    'compose logs --help | grep -e --follow',
    [untilLogged('compose logs -f web', 'TERM'), '1\n'],
    [
      'echo in >in.log; compose cp in.log db:/data/ && compose cp web:/data copy && ls copy',
      'db.log\nin.log\nweb.log\nworker.log\n',
    ],
    'compose cp db:/missing .',
    'compose restart web',
    [untilLogged('compose up --force-recreate web', 'INT'), '1\n'],
    'compose start',
    'compose up -d --force-recreate web',
    'compose up -d -V --no-deps web',
    changes.source,
    'compose build --pull',
    'compose up -d',
    'compose rm -s -f -v worker',
    changes.source,
    'compose up -d --build',
    'compose -f fewer.yaml up -d',
    'compose -f fewer.yaml up -d --remove-orphans',
    'compose up -d worker',
    'compose -f fewer.yaml down',
    'compose -f fewer.yaml down --remove-orphans',
    'compose up -d nobody',
    'compose stop nobody',
    'compose exec web true',
    'compose --profile tools up -d',
    'compose down db',
    'compose down',
  ])
})
