/**
 * A fixture for the tests that kill a node during a volume restore: a real PostgreSQL container with a volume, and a client that
 * inserts numbered rows so that lost data can be detected.
 */
import { execFile, execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import type { ServiceSpec } from '../../../../../lib/index.js'
import { baseFiles, librariesOf, setpriv } from '../../../../simulation/drill/images/base.js'
import { copies, packLayer, run } from '../../../../simulation/drill/images/layer.js'
import { postgres } from '../../../../simulation/drill/images/postgres.js'
import { eventually, type TestEngine } from '../../../../support/engine.js'

const psql = 'psql -h 127.0.0.1 -U postgres -qAt -v ON_ERROR_STOP=1'

export const databaseSpec: ServiceSpec = {
  name: 'db',
  task: {
    image: 'postgres:test',
    stopSignal: 'SIGINT',
    env: { POSTGRES_PASSWORD: 'test' },
    mounts: [{ type: 'volume', source: 'rows', target: '/var/lib/postgresql/data' }],
  },
  placement: { constraints: ['node.name==target'] },
  update: { monitorMs: 500 },
}

export class Database {
  readonly #engine: TestEngine
  readonly #host: readonly string[]
  /**
   * The path of a file in the volume. A restore writes it before all other files, so its content shows when overwriting has
   * begun.
   */
  readonly #marker: string

  constructor(engine: TestEngine) {
    this.#engine = engine
    this.#host = ['--host', `unix://${engine.socket}`]
    this.#marker = `${engine.dir}/data/volumes/rows/_data/0-marker`
  }

  /** Builds the image `postgres:test` from this machine's PostgreSQL programs and their libraries. */
  async importImage(scratchDir: string): Promise<void> {
    const { programs, files, settings } = postgres()
    const input = await packLayer(
      { ...(await baseFiles()), ...files, ...copies(await librariesOf([setpriv, ...programs])) },
      scratchDir,
    )
    const changes = [`ENV ${settings.Env?.join(' ')}`, 'CMD ["docker-entrypoint.sh", "postgres"]']
    execFileSync('docker', [...this.#host, 'import', ...changes.flatMap((each) => ['--change', each]), '-', 'postgres:test'], {
      input,
    })
  }

  get marker(): string {
    return existsSync(this.#marker) ? readFileSync(this.#marker, 'utf8') : ''
  }

  set marker(text: string) {
    writeFileSync(this.#marker, text)
  }

  /** Retries the query until it succeeds. */
  async query(sql: string): Promise<string> {
    const query = async () => run('docker', await this.#inContainer(`${psql} -c "${sql}"`)).catch(() => undefined)
    return (await eventually(`the database answers "${sql}"`, query)).stdout.trim()
  }

  /** The number of rows, or NaN unless the table and its index hold exactly the rows from 1 to that number. */
  async rows(): Promise<number> {
    const counts = await this.query(
      'select count(*), count(*) filter (where body = md5(id::text)), (select max(id) from orders) from orders',
    )
    const distinct = new Set(counts.split('|'))
    return distinct.size === 1 ? Number([...distinct][0]) : Number.NaN
  }

  /**
   * Keeps inserting rows until the server stops. The returned function stops the inserts, and resolves with the last acknowledged
   * id.
   */
  async write(): Promise<() => Promise<number>> {
    const insert = 'insert into orders select max(id) + 1, md5((max(id) + 1)::text) from orders returning id;\n'
    const child = execFile('docker', await this.#inContainer(psql, '--interactive'))
    const closed = new Promise((resolve) => child.once('close', resolve))
    let [output, sent] = ['', 0]
    child.stdout?.on('data', (data) => {
      output += data
    })
    child.stdin?.on('error', () => {}) // the server has stopped
    // At most one row is unacknowledged.
    const timer = setInterval(() => output.split('\n').length > sent && ++sent && child.stdin?.write(insert), 50).unref()
    await eventually('rows are written', () => sent > 3)
    return async () => {
      clearInterval(timer)
      child.stdin?.end()
      await closed
      return Number(output.trim().split('\n').at(-1))
    }
  }

  async #inContainer(line: string, ...flags: readonly string[]): Promise<string[]> {
    const found = (await this.#engine.docker.listContainers()).find(({ Command }) => Command.includes('postgres'))
    return [...this.#host, 'exec', ...flags, found?.Id ?? 'none', 'sh', '-c', line]
  }
}
