/** Recognises a database server or RabbitMQ by its image or its command. Pure. */

import { posix } from 'node:path'
import type { ServiceSpec } from '../spec/service.js'
import { readImage } from './image.js'

const serverPrograms = /^(?:postgres|mysqld|mariadbd|mongod|(?:redis|valkey)-server)$/
const serverImages = /^(?:postgres(?:ql)?|mysql|mariadb|mongo(?:db)?|redis(?:-stack(?:-server)?)?|valkey)$/

/** The image's `[registry, repository]`. */
export function repositoryOf({ task }: ServiceSpec): readonly (string | undefined)[] {
  const { registry, repository } = readImage(task.image ?? '') ?? {}
  return [registry, repository]
}

/**
 * True if the service runs a database server. With no command, or one that begins with a flag, the image's own program runs, so
 * the image's name decides.
 */
export function isKnownServer(spec: ServiceSpec): boolean {
  const [first = '-', , script = ''] = [...(spec.task.container?.entrypoint ?? []), ...(spec.task.command ?? [])]
  if (first.startsWith('-')) return serverImages.test(posix.basename(repositoryOf(spec)[1] ?? ''))
  // A password from a secret is often passed with `sh -c 'exec redis-server --requirepass …'`.
  const words = first.endsWith('sh') ? script.split(/[\s;&]+/) : [first]
  return words.some((word) => serverPrograms.test(posix.basename(word)) && (word !== 'postgres' || words.length === 1))
}

export function isRabbitMq(spec: ServiceSpec): boolean {
  const args = [...(spec.task.container?.entrypoint ?? []), ...(spec.task.command ?? [])]
  return args.length === 0
    ? posix.basename(repositoryOf(spec)[1] ?? '') === 'rabbitmq'
    : /\brabbitmq-server\b/.test(args.join(' '))
}
