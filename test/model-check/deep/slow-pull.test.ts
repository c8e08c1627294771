import { holdScope } from '../hold-scope.js'

holdScope('slow-pull', 3)
