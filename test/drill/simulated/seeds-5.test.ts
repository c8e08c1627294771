import { holdSeeds } from './hold-seeds.js'

holdSeeds(156, 200)
