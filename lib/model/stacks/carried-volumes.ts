/**
 * In Compose mode, which follows Docker Compose's defaults, a task inherits the anonymous volumes of earlier tasks whose task
 * template has the same digest. This label, `TEMPLATE@IMAGE`, overrides that digest, so that the volumes survive an update. It is
 * valid for one image only, so changing the image by any other means still creates new volumes.
 */

import { digestOf } from '../data/slot-volume.js'
import type { ServiceSpec } from '../spec/service.js'
import { recordedImageText } from './retained-service.js'

export const carriedLabel = 'skein.stack.anonymous-volumes'

type Labelled = Pick<ServiceSpec, 'labels'> & { readonly task: Pick<ServiceSpec['task'], 'image' | 'localImage'> }

/** The template digest in the label, or undefined if there is no label or it was written for another image. */
export function carriedTemplateOf(spec: Labelled): string | undefined {
  const [template, image] = spec.labels?.[carriedLabel]?.split('@') ?? []
  return image === imageKeyOf(spec) ? template : undefined
}

export function withCarriedTemplate(spec: ServiceSpec, template: string): ServiceSpec {
  return { ...spec, labels: { ...spec.labels, [carriedLabel]: `${template}@${imageKeyOf(spec)}` } }
}

function imageKeyOf({ task }: Labelled): string {
  return digestOf(recordedImageText(task) ?? '', 16)
}
