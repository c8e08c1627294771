/** How calls name a service. */

/** A service's name, its id or a unique id prefix, or the service as a call returned it. An object stands for its id. */
export type ServiceRef = string | { readonly id: string; readonly name: string }

/**
 * Returns the id, or the name for an object without one, such as a spec. Anything else passes through, so that the call's
 * validation rejects it.
 * @internal
 */
export function refOf(service: ServiceRef): string {
  return typeof service === 'string' ? service : (service?.id ?? nameOfRef(service))
}

/** For the parameters that take only names. @internal */
export function nameOfRef(service: ServiceRef): string {
  return typeof service === 'string' ? service : (service?.name ?? service)
}

/** Converts the `service` of a filter. @internal */
export function withServiceRef<Filter extends { readonly service?: ServiceRef | undefined }>(
  filter: Filter,
): Omit<Filter, 'service'> & { readonly service?: string } {
  return (typeof filter?.service === 'object' ? { ...filter, service: refOf(filter.service) } : filter) as never
}
