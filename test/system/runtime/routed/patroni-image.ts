/** A stand-in for the image of examples/patroni, made of the same Debian packages as they are installed on this machine. */
import { execFileSync } from 'node:child_process'
import { existsSync, lstatSync, readdirSync, readlinkSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { baseFiles, librariesOf, searchPath } from '../../../simulation/drill/images/base.js'
import { copies, packLayer } from '../../../simulation/drill/images/layer.js'
import { postgres, postgresVersion } from '../../../simulation/drill/images/postgres.js'

export const exampleDir = fileURLToPath(new URL('../../../../../examples/patroni', import.meta.url))

const modules = 'cdiff click dateutil dnspython etcd pkg-resources prettytable psutil psycopg2 six urllib3 wcwidth yaml'

export async function patroniImage(scratchDir: string): Promise<{ layer: Buffer; changes: string[] }> {
  const [home, python] = [`/usr/lib/postgresql/${postgresVersion()}`, readlinkSync('/usr/bin/python3')]
  const packages = [
    'patroni',
    `lib${python}-minimal`,
    `lib${python}-stdlib`,
    ...modules.split(' ').map((name) => `python3-${name}`),
  ]
  const listed = execFileSync('dpkg', ['-L', ...packages], { encoding: 'utf8' })
    .split('\n')
    .filter((path) => /^\/usr\/(lib\/python|bin\/)/.test(path) && existsSync(path) && !lstatSync(path).isDirectory())
  const server = postgres()
  const programs = [
    ...['python3', 'etcd', 'etcdctl'].map((name) => `/usr/bin/${name}`),
    ...readdirSync(`${home}/bin`).map((name) => `${home}/bin/${name}`),
    `${home}/lib/libpqwalreceiver.so`,
  ].filter((path) => !/pg_config$/.test(path))
  const libraries = await librariesOf([...programs, ...server.programs, ...listed.filter((path) => path.endsWith('.so'))])
  const files = {
    ...(await baseFiles()),
    ...server.files,
    ...copies([...programs, ...listed, ...libraries]),
    '/app': { copy: exampleDir },
    '/data': { directoryMode: 0o777 },
  }
  return { layer: await packLayer(files, scratchDir), changes: [`ENV PATH=${home}/bin:${searchPath}`, 'USER postgres'] }
}
