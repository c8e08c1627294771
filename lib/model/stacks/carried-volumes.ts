/**
 * In Compose mode, tasks with the same template share an anonymous volume. This label names the template instead, which carries
 * the volume across an update. It holds for one image, so an update of the image by any other means still renews the volume.
 */

import { digestOf } from '../data/slot-volume.js'
import type { ServiceSpec } from '../spec/service.js'
import { imageText } from './retained-service.js'

export const carriedLabel = 'skein.stack.anonymous-volumes'

type Labelled = Pick<ServiceSpec, 'labels'> & { readonly task: Pick<ServiceSpec['task'], 'image' | 'localImage'> }

export function carriedTemplateOf(spec: Labelled): string | undefined {
  const [template, image] = spec.labels?.[carriedLabel]?.split('@') ?? []
  return image === imageKeyOf(spec) ? template : undefined
}

export function withCarriedTemplate(spec: ServiceSpec, template: string): ServiceSpec {
  return { ...spec, labels: { ...spec.labels, [carriedLabel]: `${template}@${imageKeyOf(spec)}` } }
}

function imageKeyOf({ task }: Labelled): string {
  return digestOf(imageText(task) ?? '', 16)
}
