/** Keeps a driver from pulling a registry's image in place of one that the cluster stores under the same name. Pure. */

import type { Assigned, RuntimeDriver } from '../drivers/driver.js'

/** A driver without a store gets the name with the stored digest, which no other image can have. */
export function specFor({ store }: Pick<RuntimeDriver, 'store'>, spec: Assigned['spec']): Assigned['spec'] {
  const { image, localImage } = spec
  if (store !== undefined || localImage?.stored === undefined || localImage.name !== image) return spec
  const name = `${image.split('@')[0]}@${localImage.stored}`
  return { ...spec, image: name, localImage: { ...localImage, name } }
}
