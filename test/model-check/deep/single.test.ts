import { holdScope } from '../hold-scope.js'

holdScope('single', 3)
