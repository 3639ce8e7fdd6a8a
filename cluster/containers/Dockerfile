# The server and leasectl. Build it in a clone: docker build -f cluster/containers/Dockerfile -t leasehold:0.8.0 .
FROM node:26-slim AS package
WORKDIR /clone
COPY . .
RUN npm pack && sh cluster/three-nodes/install-package.sh leasehold-*.tgz

FROM node:26-slim
COPY --from=package /opt/leasehold /opt/leasehold
ENV PATH=/opt/leasehold/bin:$PATH
# Volumes that are mounted here belong to the member's user.
RUN install -d -o node -g node -m 700 /var/lib/leasehold /etc/leasehold
# A numeric id lets Kubernetes verify that the user is not root.
USER 1000
WORKDIR /var/lib/leasehold
EXPOSE 2379 2380
ENTRYPOINT ["leasehold"]
