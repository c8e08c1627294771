/**
 * The sample app for the vite-shop deploy tests, generated in a temporary directory: pages built by Vite, a Node server,
 * PostgreSQL and Knex migrations. All its services run as processes.
 */
import { execFile } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { downloadEnv } from '../../../support/download-env.js'

const run = promisify(execFile)
const dependencies = { vite: '6.3.5', knex: '3.1.0', pg: '8.13.1', ws: '8.18.0' }

const postgresRoot = '/usr/lib/postgresql'
const postgresBin = existsSync(postgresRoot) ? join(postgresRoot, readdirSync(postgresRoot).at(-1) ?? '', 'bin') : ''
/** The reason to skip, or false. */
export const noPostgres = !existsSync(join(postgresBin, 'initdb')) && "needs Debian's postgresql"
/** PostgreSQL refuses to run as root. In a user namespace it is not root, and still owns the test's files. */
const unprivileged = process.getuid?.() === 0 ? ['unshare', '--map-user=postgres', '--map-group=postgres'] : []

const page = '<!doctype html><link rel="icon" href="data:,"><body><script type="module" src="/main.js"></script>'

const scriptOf = (version: number): string => `
import './style.css'
fetch('/api/items').then((response) => response.json()).then(
  ([item]) => { document.title = 'v${version} ' + item.name },
  () => { document.title = 'error' },
)`

/** Knex refuses to run on a database that has a migration which its folder lacks. */
const migrationOf = (sql: string): string => `export const up = (knex) => knex.raw("${sql}"), down = async () => {}`

/** With BUG it passes its health check, and fails every API request. */
const server = `
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { extname } from 'node:path'
import pg from 'pg'
import { WebSocketServer } from 'ws'
const { BUG, DATABASE_URL, PORT, SERVES, VERSION } = process.env
const pool = new pg.Pool({ connectionString: DATABASE_URL })
const types = { '.js': 'text/javascript', '.css': 'text/css' }
const server = createServer(async ({ url }, response) => {
  response.setHeader('x-version', VERSION)
  if (url === '/up') return response.end()
  if (!SERVES.includes(url.startsWith('/api/') ? 'api' : 'pages')) return response.writeHead(404).end()
  if (url === '/api/items') {
    if (BUG) return response.writeHead(500).end()
    return response.end(JSON.stringify((await pool.query('select name, added_' + VERSION + ' from items')).rows))
  }
  const file = await readFile('dist' + (url === '/' ? '/index.html' : url)).catch(() => undefined)
  response.writeHead(file ? 200 : 404, { 'content-type': types[extname(url)] ?? 'text/html' }).end(file)
}).listen(PORT, '127.0.0.1')
new WebSocketServer({ server }).on('connection', (socket) => socket.on('error', () => {}).on('message', () => socket.send(VERSION)))`

/** The names of the columns of the shop's table. */
export async function columnsOf(port: number): Promise<readonly string[]> {
  const query = "select column_name from information_schema.columns where table_name = 'items' order by ordinal_position"
  const { stdout } = await run(join(postgresBin, 'psql'), [
    '-h',
    '127.0.0.1',
    '-p',
    String(port),
    '-U',
    'shop',
    '-Atc',
    query,
    'postgres',
  ])
  return stdout.trim().split('\n')
}

export interface ShopRelease {
  readonly version: number
  /** `/api` has a service of its own. */
  readonly isSplit?: boolean
  readonly hasBug?: boolean
  /** More SQL for the migration of a version, by that version. It runs between two changes of the schema. */
  readonly sql?: Readonly<Record<number, string>>
  /** The node of the database and the migration, and a node that runs nothing. */
  readonly nodes?: { readonly data: string; readonly avoided: string }
}

export async function installShop(dir: string): Promise<void> {
  await writeFile(join(dir, 'package.json'), JSON.stringify({ private: true, type: 'module', dependencies }))
  await writeFile(join(dir, 'server.js'), server)
  await run('npm', ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', '--no-update-notifier'], {
    cwd: dir,
    env: downloadEnv,
  })
  const [program = '', ...args] = [
    ...unprivileged,
    join(postgresBin, 'initdb'),
    '-D',
    'db',
    '-U',
    'shop',
    '-A',
    'trust',
    '--no-sync',
  ]
  await run(program, args, { cwd: dir })
}

/** Returns the path of the release's stack file. Each version adds a migration, and needs it. */
export async function buildShop(dir: string, databasePort: number, release: ShopRelease): Promise<string> {
  const { version } = release
  const root = join(dir, `v${version}`)
  await mkdir(join(root, 'migrations'), { recursive: true })
  const files: Record<string, string> = {
    'index.html': page,
    'main.js': scriptOf(version),
    'style.css': `body { margin: ${version}px }`,
    'knexfile.js': "export default { client: 'pg', connection: process.env.DATABASE_URL }",
    'migrations/0_items.js': migrationOf("create table items as select 'tea' as name"),
    'compose.yaml': JSON.stringify({ services: servicesOf(dir, databasePort, release) }),
  }
  for (let each = 1; each <= version; each++)
    files[`migrations/${each}_add.js`] = migrationOf(
      [
        `alter table items add begun_${each} int`,
        release.sql?.[each] ?? 'select 1',
        `alter table items add added_${each} int`,
      ].join('; '),
    )
  for (const [name, text] of Object.entries(files)) await writeFile(join(root, name), text)
  await run(process.execPath, [join(dir, 'node_modules/vite/bin/vite.js'), 'build'], { cwd: root })
  return join(root, 'compose.yaml')
}

function servicesOf(dir: string, port: number, { version, isSplit, hasBug, nodes }: ShopRelease) {
  const placed = (constraint: string) => nodes && { placement: { constraints: [`node.name${constraint}`] } }
  const working_dir = join(dir, `v${version}`)
  const environment = { DATABASE_URL: `postgres://shop@127.0.0.1:${port}/postgres`, VERSION: String(version) }
  const app = (SERVES: string, route: object) => ({
    command: [process.execPath, '../server.js'],
    working_dir,
    environment: { ...environment, SERVES, ...(hasBug && { BUG: '1' }) },
    healthcheck: { 'x-skein-http': { path: '/up' }, start_period: '60s' },
    depends_on: { migrate: { condition: 'service_completed_successfully' } },
    deploy: { replicas: 2, update_config: { monitor: '2s' }, ...placed(`!=${nodes?.avoided}`) },
    'x-skein-routes': [{ host: 'localhost', ...route }],
    'x-skein-drain': '10m',
  })
  return {
    db: {
      command: [
        ...unprivileged,
        join(postgresBin, 'postgres'),
        '-D',
        'db',
        '-h',
        '127.0.0.1',
        '-p',
        String(port),
        '-k',
        join(dir, 'db'),
        '-F',
      ],
      working_dir: dir,
      stop_signal: 'SIGINT',
      deploy: { ...placed(`==${nodes?.data}`) },
      healthcheck: { test: ['CMD', join(postgresBin, 'pg_isready'), '-h', '127.0.0.1', '-p', String(port)], start_period: '60s' },
    },
    migrate: {
      command: [process.execPath, '../node_modules/knex/bin/cli.js', 'migrate:latest'],
      working_dir,
      environment,
      depends_on: { db: { condition: 'service_healthy' } },
      deploy: { mode: 'replicated-job', restart_policy: { condition: 'none' }, ...placed(`==${nodes?.data}`) },
    },
    web: app(isSplit ? 'pages' : 'pages api', { assets: '/assets' }),
    ...(isSplit && { api: app('api', { path: '/api' }) }),
  }
}
