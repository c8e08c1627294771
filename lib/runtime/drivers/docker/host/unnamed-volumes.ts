/** Finds the volumes that Docker Compose's containers have without a name: anonymous ones, and those of an image's VOLUME. */

import type Dockerode from 'dockerode'
import type { UnnamedVolume } from '../../../../model/data/unnamed-volume.js'
import type { Engine } from '../engine.js'
import { dockerLabels } from '../labels.js'

const composeLabel = 'com.docker.compose'

export async function listUnnamedVolumes(
  engine: Engine,
  project: string,
  signal: AbortSignal,
): Promise<readonly UnnamedVolume[]> {
  // An image that Compose has built has the project's label too, and passes it on to any container.
  const filters = JSON.stringify({ label: [`${composeLabel}.project=${project}`, `${composeLabel}.oneoff=False`] })
  const listed = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query: { all: true, filters }, signal })
  return listed
    .filter(({ Labels }) => Labels[dockerLabels.node] === undefined)
    .flatMap(({ Id, Names, Labels, Mounts }) =>
      (Mounts ?? [])
        .filter(({ Type, Name = '' }) => Type === 'volume' && /^[\da-f]{64}$/.test(Name))
        .map(({ Name = '', Destination }) => ({
          name: Name,
          // A container that others link to has more names, each with a second slash.
          container: Names.find((name) => name.lastIndexOf('/') === 0)?.slice(1) ?? Id,
          service: Labels[`${composeLabel}.service`] ?? '',
          slot: Number(Labels[`${composeLabel}.container-number`]) || 1,
          path: Destination,
        })),
    )
}
