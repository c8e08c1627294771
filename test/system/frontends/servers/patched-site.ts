/**
 * The workload for `long-patching.test.ts`: a stateless website, PostgreSQL and a service with an image VOLUME, on three test
 * servers. The HTTP and SQL clients run outside the servers.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { baseFiles, librariesOf, setpriv } from '../../../simulation/drill/images/base.js'
import { copies, packLayer } from '../../../simulation/drill/images/layer.js'
import { postgres, postgresVersion } from '../../../simulation/drill/images/postgres.js'
import { outcomeOf, type Servers } from '../../../support/servers.js'
import type { Visit } from './visitor.js'

export const all = [1, 2, 3]

/** Gives each server the images, and writes the stack file. */
export async function prepareSite({ home, copy, on }: Servers): Promise<void> {
  const { programs, files, settings } = postgres()
  const libraries = copies(await librariesOf([setpriv, ...programs]))
  const layer = { ...(await baseFiles()), ...files, ...libraries, '/www/index.html': { text: 'hello\n' } }
  writeFileSync(join(home, 'image.tar'), await packLayer(layer, home))
  for (const n of all) {
    await copy(n, join(home, 'image.tar'), '/srv/image.tar')
    await on(n, 'docker import /srv/image.tar box:1 && echo "FROM box:1\nVOLUME /notes" | docker build -q -t notes:1 -')
  }
  const box = { image: 'box:1', pull_policy: 'never' }
  const services = {
    web: { ...box, init: true, command: ['httpd', '-f', '-h', '/www'], 'x-skein-routes': [{ host: 'site.test', port: 80 }] },
    db: {
      ...box,
      command: ['docker-entrypoint.sh', 'postgres'],
      environment: [...(settings.Env ?? []), 'POSTGRES_PASSWORD=secret'],
      stop_signal: 'SIGINT',
      ports: ['5432:5432'],
      volumes: ['data:/var/lib/postgresql/data'],
    },
    notes: { ...box, image: 'notes:1', init: true, command: ['sleep', '1d'] },
  }
  writeFileSync(join(home, 'compose.yaml'), JSON.stringify({ name: 'site', services, volumes: { data: {} } }))
}

/** Runs a statement through the published port of hN. */
export function sql({ start }: Servers, n: number, statement: string) {
  const psql = [`/usr/lib/postgresql/${postgresVersion()}/bin/psql`, '-h', `10.77.0.${n}`, '-U', 'postgres', '-Atc', statement]
  return outcomeOf(start(psql, { PGPASSWORD: 'secret', PGCONNECT_TIMEOUT: '20' }))
}

/** While `work` runs, sends HTTP requests to all servers, and inserts rows through the server numbered `through`. */
export async function underLoad(servers: Servers, through: number, work: () => Promise<void>) {
  const visitor = servers.start(['node', fileURLToPath(new URL('visitor.js', import.meta.url))])
  const [rows, failedInserts, over] = [[] as string[], [] as string[], new AbortController()]
  const insert = async (): Promise<void> => {
    while (!over.signal.aborted) {
      const id = String(Date.now())
      const { code, stderr } = await sql(servers, through, `insert into orders values (${id})`)
      if (code === 0) rows.push(id)
      else failedInserts.push(stderr)
      await delay(300)
    }
  }
  const worked = work().finally(() => over.abort())
  await Promise.allSettled([worked, insert()])
  const visits = JSON.parse((await outcomeOf(visitor)).stdout) as Visit[]
  await worked
  return { visits, rows, failedInserts }
}
