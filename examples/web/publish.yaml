# Add this file with a second -c. Every node then passes port 8080 of its loopback address to the tasks.
services:
  web:
    ports:
      - published: ${WEB_PORT:-8080}
        host_ip: 127.0.0.1
