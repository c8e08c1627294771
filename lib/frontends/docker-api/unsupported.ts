/** The Docker API routes that skein does not support. Their errors name the command to use instead. */
import { DockerError, unsupported } from './errors.js'
import { type ApiRoute, json, route } from './route.js'

/** For these, the status and the beginning of the text are those of an engine that is a swarm's manager. */
const ofSwarm: readonly (readonly [pattern: string, status: number, message: string])[] = [
  [
    'POST /swarm/init',
    503,
    'This node is already part of a swarm. To bootstrap another cluster, use `skein up` on a new directory.',
  ],
  [
    'POST /swarm/join',
    503,
    'This node is already part of a swarm. To add a host, run `skein up --join` there with the string from `skein invite worker`.',
  ],
  [
    'POST /swarm/leave',
    503,
    "A node cannot leave through Docker's API. Stop its peer with `skein down`, then use `skein node rm`.",
  ],
  ['POST /swarm/unlock', 409, 'swarm is not locked. A peer with a passphrase starts with SKEIN_PASSPHRASE; see `skein unlock`.'],
]

const rejected: readonly (readonly [patterns: string, what: string, instead: string])[] = [
  [
    'POST /swarm/update',
    "changes of the swarm's settings",
    'use `skein token rotate`, `skein ca rotate`, or `skein lock` in place of autolock',
  ],
  ['GET /swarm/unlockkey', 'unlock keys', "`skein lock` encrypts a peer's keys with a passphrase"],
  ['POST /containers/create', 'containers outside services', 'use `docker service create`, `skein run` or `skein service run`'],
  ['POST /containers/prune', 'pruning', 'skein removes the containers of stopped tasks itself; see `skein task ls`'],
  [
    '* /containers/{id}/archive, GET /containers/{id}/export',
    'copying files',
    'use `skein task exec` with tar, or `skein volume export`',
  ],
  ['* /containers/{id}/attach, GET /containers/{id}/attach/ws', 'attaching', 'use `docker exec` or `skein task exec`'],
  ['GET /containers/{id}/top, GET /containers/{id}/changes', 'this view of a container', 'use `skein task exec` or `skein top`'],
  [
    'POST /containers/{name}',
    'changes of single containers',
    'change their service with `skein service update`, `skein service restart` or `skein service scale`',
  ],
  [
    'POST /build, POST /build/{name}, POST /session, POST /grpc, POST /commit',
    'builds',
    'use `skein deploy` with `build:` in the stack file, or build on an engine and use `skein image push`',
  ],
  [
    '* /images/{name}',
    'this use of images',
    'nodes pull what their tasks need; use `skein image push`, `skein image ls` or `skein image rm`',
  ],
  ['POST /auth', 'logins', 'use `skein registry login`'],
  [
    '* /volumes, * /volumes/{name}',
    'changes of volumes',
    'a service creates those that it mounts; use `skein volume ls` or `skein volume rm`',
  ],
  [
    'POST /networks/{id}/connect, POST /networks/{id}/disconnect',
    'connecting single containers',
    'use `docker service update --network-add` or `skein service update`',
  ],
  ['* /plugins/{name}', 'plugins', 'install them in the engine of each node that `skein node ls` lists'],
  ['GET /system/df', 'disk usage', 'use `skein volume ls` and `skein image ls`'],
]

export function unsupportedRoutes(): readonly ApiRoute[] {
  const rejectingRoute = (pattern: string, error: () => DockerError): ApiRoute => route(pattern, () => Promise.reject(error()))
  return [
    // `docker inspect NAME` tries each kind of object in turn, and only a 404 lets it go on.
    rejectingRoute(
      'GET /images/{name}/json',
      () => new DockerError(404, 'No such image; `skein image ls` lists those of the cluster'),
    ),
    rejectingRoute('GET /plugins/{name}/json', () => new DockerError(404, 'plugin not found')),
    route('GET /plugins', async () => json([])),
    ...ofSwarm.map(([pattern, status, message]) => rejectingRoute(pattern, () => new DockerError(status, message))),
    ...rejected.flatMap(([patterns, what, instead]) =>
      patterns.split(', ').map((pattern) => rejectingRoute(pattern, () => unsupported(what, instead))),
    ),
  ]
}
