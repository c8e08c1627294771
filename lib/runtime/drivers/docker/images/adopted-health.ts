/** Finds the image's health check for a container that a restarted peer adopts. */
import type Dockerode from 'dockerode'
import { messageOf } from '../../../../base/errors.js'
import type { Logger } from '../../../../base/logger.js'
import type { HealthCheck } from '../../../../model/spec/health.js'
import type { Assigned } from '../../driver.js'
import { type ImageConfig, imageHealthOf } from '../create-body.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { forPlatform } from './image-platform.js'

/** Undefined if the image has no health check, or has been removed. */
export async function healthOfAdopted(
  engine: Engine,
  { id, spec }: Assigned,
  image: string,
  logger: Logger,
): Promise<HealthCheck | undefined> {
  const info = await engine.read<Dockerode.ImageInspectInfo>(`/images/${image}/json`).catch(ignoreStatuses(404))
  if (info === undefined) return undefined
  try {
    const described = await forPlatform(engine, { name: image, info }, spec.container?.platform, new AbortController().signal)
    return imageHealthOf((described.info.Config as ImageConfig | null) ?? {})
  } catch (error) {
    // A rejection would end the recovery, which removes this container and all later ones.
    logger.warn({ task: id, why: messageOf(error) }, "could not read the image's health check; the task runs without it")
    return undefined
  }
}
