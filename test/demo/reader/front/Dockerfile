FROM nginx
COPY default.conf /etc/nginx/conf.d/
