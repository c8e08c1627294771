/** What to use in place of the subcommands and flags of Docker Compose that skein lacks. A test parses every command in here. */

const gracePeriod = 'set `stop_grace_period` in the file'
const deadline = 'use `--timeout 60s`'

/** Each key is a comma-separated list of subcommands and flags. A flag is preceded by its subcommand, unless it is global. */
export const composeAlternatives: Readonly<Record<string, string>> = {
  'pause, unpause': 'use `skein compose stop` and `skein compose start`',
  attach: 'use `skein compose logs -f` or `skein compose exec SERVICE sh`',
  'commit, export': 'use `skein compose cp SERVICE:PATH DIRECTORY`',
  'create, up --no-start': 'use `skein compose up -d SERVICE` to start only some services',
  'watch, up -w, up --watch': 'run `skein compose up -d --build` after a change',
  'publish, push, build --push': 'use `skein image push IMAGE`',
  'scale, up --scale': 'use `skein service scale PROJECT_SERVICE=N`',
  events: 'use `skein events`',
  volumes: 'use `skein volume ls`',
  'wait, up --abort-on-container-exit, up --abort-on-container-failure, up --exit-code-from':
    'use `skein compose run SERVICE`, which exits with the code of its command',
  'alpha, bridge, convert': 'use `skein compose config` or `skein stack export --kubernetes`',
  '--dry-run': 'use `skein stack plan`',
  '--ansi, --progress': 'leave it out; output is plain unless it goes to a terminal',
  '--parallel, --compatibility, --all-resources': 'leave it out',
  'up -t, down -t, up --timeout, down --timeout': gracePeriod,
  'up --wait-timeout, start --wait-timeout': deadline,
  'up --no-recreate': 'use `skein compose start`',
  'up --always-recreate-deps': 'name the dependencies too, with `--force-recreate`',
  'up --attach, up --no-attach, up --attach-dependencies, up --timestamps, up --no-color, up --no-log-prefix':
    'use `skein compose up -d`, and then `skein compose logs -f`',
  'down --rmi': 'leave it out; nodes delete the images that no service or release needs',
  'pull --ignore-pull-failures, pull --include-deps, pull --policy, build --with-dependencies': 'name the services',
  'build --build-arg': 'set `build.args` in the file, where variables work',
  'run -d, run --detach, exec -d, exec --detach': 'add `&` in the shell, or use `skein compose up -d SERVICE`',
  'run -p, run --publish, run -P, run --service-ports, run --use-aliases': 'use `skein compose up SERVICE`',
  'run --name, run -l, run --label, run --cap-add, run --cap-drop, run --env-from-file, exec --privileged': 'set it in the file',
  'run --build, run --pull': 'use `skein compose build` or `skein compose pull` first',
  'kill --remove-orphans': 'name the services',
  'run --remove-orphans': 'use `skein compose up -d --remove-orphans`',
  'run --quiet-pull, run --quiet-build, up --quiet-build, cp -a, cp --archive, ps --no-trunc, stats --no-trunc, stats -a, stats --all':
    'leave it out',
  'cp --all': 'copy for each replica, with `--index`',
  'logs --until, logs --index': 'use `skein service logs PROJECT_SERVICE` or `skein task logs TASK`',
  'config -o, config --output': 'redirect the output in the shell',
  'config --volumes, config --profiles, config --networks': 'use `skein compose config --format json`',
  'config --hash': 'use `skein stack plan` to see which services have changed',
  'config --resolve-image-digests, config --lock-image-digests': 'use `skein compose images --format json`',
  'config --environment, config --variables': 'use `skein compose config`, which fills in the variables',
  'ps --filter, ps --status, ls --filter': 'use `--format json`, and filter the output with a tool such as jq',
}

const byCommand = new Map(
  Object.entries(composeAlternatives).flatMap(([keys, advice]) => keys.split(', ').map((key) => [key, advice] as const)),
)

/** @param subcommand The subcommand that has been read, if any. @param word The unknown subcommand or flag. */
export function alternativeTo(subcommand: string | undefined, word: string): string | undefined {
  const advice = byCommand.get(`${subcommand} ${word}`) ?? byCommand.get(word)
  return advice && `skein compose has no ${word}${word === '--timeout' ? ' in seconds' : ''}; ${advice}`
}
