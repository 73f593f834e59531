# From the root of the repository: docker build --file deploy/Dockerfile --tag rumeur .
# The base image needs Node.js 20.19 or later, npm and a POSIX shell.
ARG BASE_IMAGE=node:24-slim

FROM $BASE_IMAGE AS build
WORKDIR /rumeur
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts --no-audit
COPY . .
RUN npm run build && rm dist/bin/*.map
# The S3 driver becomes a production dependency, so that its locked version stays in the image.
RUN npm pkg set 'dependencies.@aws-sdk/client-s3=*' \
    && npm pkg delete devDependencies.@aws-sdk/client-s3 peerDependencies.@aws-sdk/client-s3 \
    && npm prune --omit=dev --ignore-scripts --no-audit

FROM $BASE_IMAGE
COPY --from=build /rumeur/node_modules /rumeur/node_modules
COPY --from=build /rumeur/dist/bin /rumeur/dist/bin
COPY --from=build /rumeur/dist/console/*.gz /rumeur/dist/console/LICENSES.txt /rumeur/dist/console/
COPY cli.js package.json LICENSE /rumeur/
RUN chmod +x /rumeur/cli.js && ln -s /rumeur/cli.js /usr/local/bin/rumeur \
    && mkdir /data && chown 1000:1000 /data
# Kubernetes can enforce runAsNonRoot only for a numeric user.
USER 1000:1000
# The peer writes only here, so the root file system can be read-only. `import` and `restore` may need /tmp.
VOLUME /data
WORKDIR /data
# A peer that listens beyond loopback enables security, so it accepts only members and clients with a token.
ENV PORT=3001 RUMEUR_HOST=0.0.0.0 RUMEUR_DATA_DIR=/data
EXPOSE 3001
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s \
    CMD ["node", "-e", "fetch(`http://127.0.0.1:${process.env.RUMEUR_PORT ?? process.env.PORT}/readyz`).then(({ ok }) => process.exit(ok ? 0 : 1))"]
ENTRYPOINT ["rumeur"]
CMD ["start"]
