# Goes into /etc/grafana/provisioning/dashboards/.
apiVersion: 1
providers:
  - name: causeway
    folder: Causeway
    type: file
    options:
      path: /var/lib/grafana/dashboards/causeway
