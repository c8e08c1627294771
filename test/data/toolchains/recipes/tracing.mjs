// recipe job-progress: tracingChannel
