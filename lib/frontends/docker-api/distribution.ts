/**
 * The Docker API's `/distribution` route: resolves an image tag to its digest as a deploy would, with the cluster's registry
 * credentials.
 */
import { DockerError } from './errors.js'
import { type ApiRoute, type DockerApiDeps, json, route } from './route.js'

export function distributionRoutes({ cluster }: DockerApiDeps): readonly ApiRoute[] {
  return [
    route('GET /distribution/{name}/json', async ({ ref: image, call }) => {
      const { task } = await cluster.images.pin({ name: 'image-lookup', task: { image } }, call)
      const digest = task.image?.split('@')[1]
      // Docker's command then warns and sends the tag, which also finds an image that the cluster or a node holds.
      if (digest === undefined)
        throw new DockerError(403, `no registry gives a digest for ${image}; a private one needs \`skein registry login\``)
      // Without platforms, Docker's command adds no constraint on the nodes' architecture.
      return json({ Descriptor: { digest }, Platforms: [] })
    }),
  ]
}
