/**
 * Warns at deploy time if a well-known server, such as a database or RabbitMQ, would lose its data when its container is
 * replaced.
 */

import { isKnownServer, isRabbitMq, repositoryOf } from '../../model/data/database-servers.js'
import type { ServiceSpec } from '../../model/spec/service.js'

/** Mounts of settings, scripts, logs, sockets and dumps. The data directory is configurable, so any other mount may hold it. */
const nonDataMount =
  /^\/(?:(?:usr\/local\/)?etc|(?:var\/)?run|var\/log|dev|backups?|docker-entrypoint-initdb\.d)(?:\/|$)|\.(?:conf|cnf|json|sh|sql)$/

export function storageWarnings(spec: ServiceSpec): readonly string[] {
  const { name, task } = spec
  if (task.image === undefined || spec.mode?.job !== undefined || !(isKnownServer(spec) || isRabbitMq(spec))) return []
  const mounts = (task.mounts ?? []).filter(({ target, readOnly }) => !readOnly && !nonDataMount.test(target))
  const warnings: string[] = []
  if (mounts.length === 0 && !spec.backupModes?.length && !isInMemory(spec))
    warnings.push(
      `${name} has no volume for its data, so backups omit it, and an update erases it unless the image declares a VOLUME; mount a named volume, or a tmpfs if it is a cache`,
    )
  if (isRabbitMq(spec) && !hasFixedNodeName(spec) && !mounts.some(({ type }) => type === 'tmpfs'))
    warnings.push(
      `${name}: RabbitMQ stores its data under its host name, so a new container starts empty; set \`hostname\`, to the current host name if it has data already`,
    )
  return warnings
}

/** Bitnami's image calls its node rabbit@localhost. */
function hasFixedNodeName(spec: ServiceSpec): boolean {
  const { container, env } = spec.task
  return Boolean(container?.hostname || env?.RABBITMQ_NODENAME?.includes('@') || repositoryOf(spec)[1]?.startsWith('bitnami'))
}

/** True for a Redis or Valkey whose command turns persistence off. */
function isInMemory({ task: { command = [] } }: ServiceSpec): boolean {
  const line = command.map((word) => word || '""').join(' ')
  return /--save (?:""|'')/.test(line) && !/--appendonly yes/.test(line)
}
